package flushes

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// server is a real server with a Watch. Its polls are an hour apart for the Watch, so no event is delayed.
type server struct {
	*redistest.Proc
	t     *testing.T
	dir   string
	addr  fleet.Addr
	watch Watch
	now   time.Time
}

func newServer(t *testing.T) *server {
	s := &server{t: t, dir: t.TempDir(), now: time.Now()}
	s.start()
	s.want("the first poll", "")
	return s
}

func (s *server) start() {
	s.Proc, s.addr = redistest.Serve(s.t, s.dir, "secret", "appendonly yes")
	waittest.For(s.t, waittest.Limit, "the AOF is loaded", func() bool { return s.Info("loading") == "0" })
}

func (s *server) observe() fleet.Event {
	s.t.Helper()
	c := redis.DialTimeout(s.addr, "secret", redistest.Timeout)
	defer c.Close()
	info, err := c.Observe(s.t.Context())
	errtest.Must(s.t, err)
	s.now = s.now.Add(maxPause)
	e, _ := s.watch.Observe(s.now, &fleet.InstanceGoal{Group: "main"}, "n1", &info)
	return e
}

func (s *server) want(after, what string) {
	s.t.Helper()
	if e := s.observe(); e.What != what {
		s.t.Errorf("after %s, the event is %q, want %q", after, e.What, what)
	}
}

func TestOnlyAnApplicationsFlushIsAnEvent(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.Do("SET", "k", 1)
	s.Do("DEL", "k")
	_ = s.Client.Do(t.Context(), "FLUSHALL", "NOW").Err()
	s.want("DEL and a syntax error", "")
	s.Do("FLUSHALL")
	s.want("FLUSHALL", "FLUSHALL ran on n1")
	s.want("nothing", "")
	s.Do("CONFIG", "RESETSTAT")
	s.Do("FLUSHALL")
	s.want("a flush that brings the counter back to its value", "FLUSHALL ran on n1")
	s.Do("CONFIG", "RESETSTAT")
	s.want("CONFIG RESETSTAT", "")
	s.Do("EVAL", "redis.call('SET', 'k', 1) redis.call('FLUSHDB') return 1", 0)
	s.want("a script", "FLUSHDB ran on n1")

	side, err := keycopy.Open(t.Context(), keycopy.Shard{Master: keycopy.Server{Addr: s.addr.String(), Password: "secret"}})
	errtest.Must(t, err)
	defer side.Close()
	errtest.Must(t, side.Clear(t.Context(), "a restore"))
	s.want("a restore", "")
	errtest.Must(t, side.Clear(t.Context(), "a restore"))
	s.Do("FLUSHALL")
	s.Do("FLUSHDB")
	s.want("flushes during a restore", "FLUSHALL and FLUSHDB ran 2 times on n1")

	s.Stop(syscall.SIGTERM)
	s.start()
	s.want("a restart that replays the flushes", "")
}

func TestReplicatedFlushIsOneEvent(t *testing.T) {
	t.Parallel()
	a, b := newServer(t), newServer(t)
	follow := func(replica, master *server) {
		replica.Do("REPLICAOF", master.addr.Host, master.addr.Port)
		waittest.For(t, waittest.Limit, "the sync", func() bool { return replica.Info("master_link_status") == "up" })
	}
	flush := func(master, replica *server) {
		master.Do("SET", "k", 1)
		master.Do("FLUSHALL")
		master.Do("SET", "after", master.addr.Port)
		waittest.For(t, waittest.Limit, "the replica has the flush", func() bool {
			port, _ := replica.Client.Get(t.Context(), "after").Int()
			return port == master.addr.Port
		})
	}
	b.Do("SET", "k", 1)
	follow(b, a)
	b.want("a full sync", "")
	flush(a, b)
	a.want("FLUSHALL", "FLUSHALL ran on n1")
	b.Do("REPLICAOF", "NO", "ONE")
	b.want("a promotion", "")
	follow(a, b)
	flush(b, a)
	a.want("a demotion", "")
	b.want("FLUSHALL on the new master", "FLUSHALL ran on n1")
}

// TestFlushWhoseClientLeaves sends its flush together with the end of the connection. Only some engines count that call.
//
//suite:engines
func TestFlushWhoseClientLeaves(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	poll := func() string {
		var events string
		for range 3 {
			waittest.For(t, waittest.Limit, "the keys are freed", func() bool { return s.Info("lazyfree_pending_objects") == "0" })
			events += s.observe().What
		}
		return events
	}
	s.Do("CONFIG", "SET", "lazyfree-lazy-expire", "yes")
	const fill = `for i = 1, 300 do for m = 1, 200 do redis.call('SADD', i, 'm' .. m) end end return 1`
	for _, c := range []struct{ command, want string }{
		{"FLUSHALL SYNC", "FLUSHALL"},
		{"FLUSHDB SYNC", "FLUSHDB"},
		{`EVAL "redis.call('UNLINK', unpack(redis.call('KEYS', '*')))" 0`, ""},
		{`EVAL "for i = 1, 300 do redis.call('EXPIRE', i, 0) end" 0`, ""},
		{`EVAL "for i = 1, 300 do redis.call('PEXPIRE', i, 1) end" 0`, ""},
	} {
		s.Do("EVAL", fill, 0)
		s.want("filling", "")
		conn, err := net.Dial("tcp", s.addr.String())
		errtest.Must(t, err)
		_, err = fmt.Fprintf(conn, "AUTH secret\r\n%s\r\n", c.command)
		errtest.Must(t, errors.Join(err, conn.Close()))
		waittest.For(t, waittest.Limit, "the keys are gone", func() bool { return s.Do("DBSIZE") == int64(0) })
		if got := poll(); !strings.Contains(got, c.want) || strings.Count(got, " ran on n1") != min(len(c.want), 1) {
			t.Errorf("after %s, the events are %q", c.command, got)
		}
	}
}

// TestFlushThatIsCountedLate has a flush after second 1, whose keys take until second 5 to free.
func TestFlushThatIsCountedLate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(second int, f *redis.Flushes)
		want   string
	}{
		"the client waits": {func(second int, f *redis.Flushes) { f.All = int64(min(second/6, 1)) }, "FLUSHALL ran on n1"},
		"the client left":  {func(int, *redis.Flushes) {}, "FLUSHALL or FLUSHDB ran on n1"},
		"slots have moved": {func(second int, f *redis.Flushes) { f.Migrations = int64(min(second, 1)) }, ""},
		"a restore":        {func(second int, f *redis.Flushes) { f.All = int64(min(second/2, 1)); f.Own = f.All }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var w Watch
			var got string
			for second := range 30 {
				f := redis.Flushes{Keys: map[string]int64{"db0": 1000, "db1": 9000}}
				if second >= 5 {
					f.Keys["db0"], f.Freed = 20, 1000
				} else if second >= 2 {
					f.Keys["db0"], f.Freeing = 10, 1000
				}
				c.change(second, &f)
				info := redis.Info{Role: fleet.RoleMaster, Time: time.Date(2027, 1, 1, 0, 0, second, 5e8, time.UTC), Flushes: f}
				e, due := w.Observe(info.Time, &fleet.InstanceGoal{Group: "main"}, "n1", &info)
				if got += e.What; due && !strings.Contains(e.Why, "--to 2027-01-01T00:00:01Z") {
					t.Errorf("the time is not from before the flush: %s", e.Why)
				}
			}
			if got != c.want {
				t.Errorf("the events are %q, want %q", got, c.want)
			}
		})
	}
}

// TestFlushAmongDeletions has so many calls of DEL that they could have freed all keys, if those were large.
func TestFlushAmongDeletions(t *testing.T) {
	t.Parallel()
	for bytesPerKey, want := range map[int64]string{80: "FLUSHALL or FLUSHDB ran on n1", 8000: ""} {
		var w Watch
		var got string
		for second := range int64(10) {
			f := redis.Flushes{Keys: map[string]int64{"db0": 100_000}, DataBytes: 100_000 * bytesPerKey}
			if second >= 2 {
				f = redis.Flushes{Freed: 100_000}
			}
			f.OtherwiseFreed = second * 120_000
			info := redis.Info{Role: fleet.RoleMaster, Time: time.Unix(second, 0), Flushes: f}
			e, _ := w.Observe(info.Time, &fleet.InstanceGoal{Group: "main"}, "n1", &info)
			got += e.What
		}
		if got != want {
			t.Errorf("with keys of %d bytes, the events are %q, want %q", bytesPerKey, got, want)
		}
	}
}

// run polls once a second, and returns the events. flushes reports whether a flush precedes the poll of a second.
func run(seconds int, flushes func(second int) bool) (events []fleet.Event) {
	var w Watch
	info := redis.Info{Role: fleet.RoleMaster, RunID: "1"}
	for second := range seconds {
		if info.Time = time.Date(2027, 1, 1, 0, 0, second, 5e7, time.UTC); flushes(second) {
			info.Flushes.DB++
		}
		if e, due := w.Observe(info.Time, &fleet.InstanceGoal{Group: "main"}, "n1", &info); due {
			e.At = info.Time
			events = append(events, e)
		}
	}
	return events
}

func TestConstantFlushesCauseFewEvents(t *testing.T) {
	t.Parallel()
	const day = 24 * 60 * 60
	if n := len(run(day, func(int) bool { return true })); n != 28 {
		t.Errorf("a flush every second caused %d events in a day", n)
	}
	events := run(3600, func(second int) bool { return second >= 10 && second < 110 || second == 3000 })
	var got []string
	for _, e := range events {
		_, to, _ := strings.Cut(e.Why, "--to 2027-01-01T")
		got = append(got, e.At.Format(time.TimeOnly)+" "+e.What+", to "+to[:len(time.TimeOnly)])
	}
	// The polls are 50 ms into their second, which a restore to that second can include.
	const want = `00:00:10 FLUSHDB ran on n1, to 00:00:08
00:00:20 FLUSHDB ran 10 times on n1, to 00:00:09
00:01:20 FLUSHDB ran 60 times on n1, to 00:00:19
00:07:20 FLUSHDB ran 29 times on n1, to 00:01:19
00:50:00 FLUSHDB ran on n1, to 00:49:58`
	if text := strings.Join(got, "\n"); text != want {
		t.Errorf("the events are:\n%s", text)
	}
}
