//go:build integration || long

package importer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const password = "a-password"

func server(t *testing.T, config ...string) (*goredis.Client, fleet.Addr) {
	t.Helper()
	addr := fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}
	conf := redistest.Write(t, t.TempDir(), "redis.conf",
		fmt.Appendf(nil, "bind 127.0.0.1\nport %d\nsave \"\"\nrequirepass %s\n%s\n",
			addr.Port, password, strings.Join(config, "\n")))
	redistest.Start(t, conf, addr.String(), password)
	return inDatabase(t, addr, 0), addr
}

func inDatabase(t *testing.T, addr fleet.Addr, db int) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: password, DB: db, Protocol: 2, MaxRetries: -1, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// scene is a source with some keys, and an empty target.
type scene struct {
	t        *testing.T
	old, new *goredis.Client
	Options
	inSync chan struct{}
}

func newScene(t *testing.T, sourceConfig ...string) *scene {
	t.Helper()
	s := newEmptyScene(t, sourceConfig...)
	keytest.Fill(t, s.old, "k", 200)
	return s
}

func newEmptyScene(t *testing.T, sourceConfig ...string) *scene {
	t.Helper()
	s := &scene{t: t, inSync: make(chan struct{}, 16)}
	var to fleet.Addr
	s.old, s.From.Addr = server(t, sourceConfig...)
	s.new, to = server(t)
	s.From.Password, s.To = password, shards.Servers{Addrs: []fleet.Addr{to}, Password: password}
	s.Begun = func(context.Context) error { return nil }
	s.Progress = func(line string) {
		if strings.HasPrefix(line, "in sync") {
			s.inSync <- struct{}{}
		}
	}
	return s
}

var usual = CutOver{Pause: 30 * time.Second}

// follow starts the import and waits until it is in sync.
func (s *scene) follow() {
	s.t.Helper()
	var running sync.WaitGroup
	failed := make(chan error, 1)
	running.Go(func() { _, err := Run(s.t.Context(), s.Options); failed <- err })
	s.t.Cleanup(running.Wait)
	select {
	case <-s.inSync:
	case err := <-failed:
		s.t.Fatal(err)
	}
}

func (s *scene) do(args ...any) {
	s.t.Helper()
	if err := s.old.Do(s.t.Context(), args...).Err(); err != nil {
		s.t.Fatal(args, err)
	}
}

func (s *scene) cutOver(how CutOver) Result {
	s.t.Helper()
	r, err := RequestCutOver(s.t.Context(), s.To, how)
	if err != nil {
		s.t.Fatal(err)
	}
	s.equal(s.old, s.new)
	return r
}

func (s *scene) equal(old, now *goredis.Client) {
	s.t.Helper()
	if differ := keytest.Differing(keytest.Read(s.t, old), keytest.Read(s.t, now)); len(differ) > 0 {
		s.t.Errorf("%d keys differ: %.300q", len(differ), fmt.Sprint(differ))
	}
}

// write increments a counter until the source refuses or stop is called. stop returns the last
// acknowledged value.
func (s *scene) write() (stop func() int64) {
	var last atomic.Int64
	var ended atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !ended.Load() {
			n, err := s.old.Incr(context.Background(), "counter").Result()
			if err != nil {
				return
			}
			last.Store(n)
			time.Sleep(100 * time.Microsecond)
		}
	})
	stop = func() int64 { ended.Store(true); running.Wait(); return last.Load() }
	s.t.Cleanup(func() { stop() })
	waittest.For(s.t, waittest.Limit, "it writes", func() bool { return last.Load() > 0 })
	return stop
}

func refusedWith(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("want an error with %q, got %v", words, err)
	}
}

func TestWhatTheSourceDoesNotTell(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.do("XADD", "jobs", "*", "a", "1")
	s.follow()
	s.do("XADD", "later", "*", "a", "1")
	s.do("SET", "moved", "1")
	s.do("MOVE", "moved", 5)
	s.do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	waittest.For(t, waittest.Limit, "the stream is there", func() bool { return s.new.Exists(t.Context(), "later").Val() == 1 })
	for _, stream := range []string{"jobs", "later"} {
		s.do("XGROUP", "CREATE", stream, "workers", "0")
		s.do("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", stream, ">")
	}
	if r := s.cutOver(usual); r.Restarts != 0 || len(r.Fenced) != 1 {
		t.Errorf("%+v", r)
	}
	s.equal(inDatabase(t, s.From.Addr, 5), inDatabase(t, s.To.Addrs[0], 5))
	for _, stream := range []string{"jobs", "later"} {
		if pending, err := s.new.XPending(t.Context(), stream, "workers").Result(); err != nil || pending.Count != 1 {
			t.Errorf("the consumers of %s: %+v, %v", stream, pending, err)
		}
	}
	if one, err := s.new.FCall(t.Context(), "one", nil).Int(); one != 1 {
		t.Errorf("the function: %v", err)
	}
	refusedWith(t, s.old.Set(t.Context(), "late", 1, 0).Err(), "NOREPLICAS")
	refusedWith(t, s.old.Eval(t.Context(), "return redis.call('incr', 'late')", nil).Err(), "NOREPLICAS")
	s.Overwrite = true
	_, err := Run(t.Context(), s.Options)
	refusedWith(t, err, "already cut over")
}

func TestImportRestarts(t *testing.T) {
	t.Parallel()
	for _, harm := range [][]any{{"FLUSHDB"}, {"SWAPDB", 0, 1}, {"CLIENT", "KILL", "TYPE", "normal"}} {
		t.Run(fmt.Sprint(harm[0]), func(t *testing.T) {
			t.Parallel()
			s := newScene(t)
			s.follow()
			s.do(harm...)
			s.do("SET", "after", "1")
			<-s.inSync
			if r := s.cutOver(usual); r.Restarts != 1 {
				t.Errorf("%+v", r)
			}
		})
	}
}

// TestImportIsCut checks that after an interruption the source still accepts writes or the group
// has all of them.
func TestImportIsCut(t *testing.T) {
	t.Parallel()
	for _, label := range Labels() {
		for _, point := range []effect.Point{effect.Before, effect.After} {
			t.Run(fmt.Sprint(point, " ", label), func(t *testing.T) {
				t.Parallel()
				s, cut := newScene(t), false
				stop := s.write()
				s.CutOver = &usual
				s.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
					if cut = cut || l == label && at == point; cut {
						return errors.New("killed")
					}
					return nil
				}
				if _, err := Run(t.Context(), s.Options); !cut {
					t.Fatalf("the import was not interrupted: %v", err)
				}
				s.do("CLIENT", "UNPAUSE") // instead of waiting for the pause to expire
				s.Overwrite = true
				if s.old.Set(t.Context(), "probe", 1, 0).Err() == nil {
					s.Hook, s.CutOver = nil, &usual
					if _, err := Run(t.Context(), s.Options); err != nil {
						t.Fatal(err)
					}
				} else {
					s.new.Del(t.Context(), "redfleet:copy:unfinished")
				}
				last := stop()
				if has, _ := s.new.Get(t.Context(), "counter").Int64(); has != last {
					t.Errorf("the source acknowledged %d, and the group has %d", last, has)
				}
				s.equal(s.old, s.new)
			})
		}
	}
}

// TestAnImportThatSlept checks that a stalled import does not empty a group that was refilled and
// is in use.
func TestAnImportThatSlept(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.Overwrite = true
	s.Progress = func(line string) {
		if strings.HasPrefix(line, "in sync") {
			s.new.FlushAll(t.Context())
			s.new.Set(t.Context(), "in-use", 1, 0)
			s.do("CLIENT", "KILL", "TYPE", "normal")
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := Run(ctx, s.Options)
	refusedWith(t, err, "not from this import")
	if s.new.Exists(t.Context(), "in-use").Val() != 1 {
		t.Error("it has emptied the group")
	}
}

func TestASourceThatEndsIdleConnections(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.do("CONFIG", "SET", "timeout", 5) // longer than a stall of the host
	s.CutOver = &usual
	s.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
		if l == LabelCopy && at == effect.After {
			time.Sleep(6500 * time.Millisecond)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if r, err := Run(ctx, s.Options); err != nil || r.Restarts != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestAWorkerThatOnlyRemovesIsAWriter(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.do("SET", "job", 1)
	s.Hook = func(_ context.Context, l effect.Label, _ effect.Point) error {
		if l == LabelLast {
			s.old.Del(t.Context(), "job")
		}
		return nil
	}
	s.follow()
	_, err := RequestCutOver(t.Context(), s.To, stopped)
	refusedWith(t, err, "stop all its writers first")
}

func TestScriptsOfRedis6AreNotFenced(t *testing.T) {
	t.Parallel()
	_, err := (&source{version: "6.2.6"}).checkFence(t.Context())
	refusedWith(t, err, "--writers-stopped")
}

func TestAPauseThatRunsOut(t *testing.T) {
	t.Parallel()
	for _, slow := range []effect.Label{LabelLast, LabelFence} {
		s, once := newScene(t), true
		stop := s.write()
		s.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
			if once && l == slow && at == effect.Before {
				once = false
				time.Sleep(800 * time.Millisecond)
				if slow == LabelLast {
					return s.old.Set(t.Context(), "late", 1, 0).Err() // blocks unless the pause expires
				}
			}
			return nil
		}
		s.follow()
		_, err := RequestCutOver(t.Context(), s.To, CutOver{Pause: 500 * time.Millisecond})
		refusedWith(t, err, "longer --pause")
		s.do("SET", "still", "open")
		s.cutOver(usual)
		stop()
	}
}

func TestASourceThatCannotBeTold(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.do("ACL", "SETUSER", "app", "on", `>pass "word"`, "~*", "+@all", "-config", "-client|pause", "-psync", "-sync", "-memory")
	s.From.User, s.From.Password = "app", `pass "word"`
	stop := s.write()
	s.CutOver = &usual
	_, err := Run(t.Context(), s.Options)
	refusedWith(t, err, "--writers-stopped")
	s.CutOver = nil
	s.follow()
	_, err = RequestCutOver(t.Context(), s.To, usual)
	refusedWith(t, err, "--writers-stopped")
	_, err = RequestCutOver(t.Context(), s.To, stopped)
	refusedWith(t, err, "stop all its writers first")
	stop()
	if r := s.cutOver(stopped); len(r.Fenced) != 0 || len(r.Warnings) != 1 {
		t.Errorf("%+v", r)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	run := func(edit func(*Options)) error {
		o := s.Options
		edit(&o)
		_, err := Run(t.Context(), o)
		return err
	}
	_, err := RequestCutOver(t.Context(), s.To, usual)
	refusedWith(t, err, "no import into this group is running")
	s.new.Set(t.Context(), "own", 1, 0)
	refusedWith(t, run(func(*Options) {}), ErrNotEmpty.Error()+" (keys: 1)")
	refusedWith(t, run(func(o *Options) { o.Overwrite, o.From.Addr = true, s.To.Addrs[0] }), "the target group itself")
	refusedWith(t, run(func(o *Options) { o.Overwrite, o.From.Password = true, "wrong" }), "--password-file")
	refusedWith(t, run(func(o *Options) { o.Overwrite, o.From.MasterName = true, "3" }), "is not a sentinel")
	if s.new.Exists(t.Context(), "own").Val() != 1 {
		t.Fatal("a refusal removed a key")
	}
	s.Overwrite = true
	s.follow()
	refusedWith(t, run(func(*Options) {}), keycopy.ErrClaimed.Error())
	s.new.Set(t.Context(), "stray", 1, 0)
	_, err = RequestCutOver(t.Context(), s.To, usual)
	refusedWith(t, err, "another client has written")
	s.do("SET", "still", "open")
}

func TestParseFrom(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"10.0.0.1":                          "10.0.0.1:6379  false",
		" Cache.Example.com:7000\n":         "cache.example.com:7000  false",
		"REDISS://app@[FD00::1]:6380/":      "[fd00::1]:6380 app true",
		"redis://10.0.0.1:26379/MyMaster":   "10.0.0.1:26379/MyMaster  false",
		"valkey://10.0.0.1":                 "10.0.0.1:6379  false",
		"redis://:hunter2@10.0.0.1":         "contains a password",
		"redis://app:hunter2%@10.0.0.1":     "invalid Redis address",
		"redis://10.0.0.1?password=hunter2": "invalid Redis address",
		"http://10.0.0.1":                   "unknown scheme",
		"10.0.0.1:70000":                    "from 1 to 65535",
	} {
		f, err := ParseFrom(text)
		got := fmt.Sprint(f, " ", f.User, " ", f.TLS != nil)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}
