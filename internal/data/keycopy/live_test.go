package keycopy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// group is a master with two replicas, which accept writes so that tests can make them differ.
type group struct{ master, one, two server }

func startGroup(t *testing.T) group {
	g := group{master: start(t)}
	g.one, g.two = g.master.replica(t), g.master.replica(t)
	g.one.Do("CONFIG", "SET", "replica-read-only", "no")
	g.two.Do("CONFIG", "SET", "replica-read-only", "no")
	return g
}

func (g group) shard() Shard {
	return Shard{Master: g.master.Server, Replicas: []Server{g.one.Server, g.two.Server}}
}

func (g group) sync(t *testing.T) {
	errtest.Must(t, g.master.side(t, g.one.Server, g.two.Server).AwaitReplicas(t.Context()))
}

func (g group) compare(t *testing.T, o ReplicaOptions) (one, two ReplicaDiff) {
	t.Helper()
	diffs, err := CompareReplicas(t.Context(), g.shard(), o)
	errtest.Must(t, err)
	errtest.Must(t, errors.Join(diffs[0].Err, diffs[1].Err))
	return diffs[0], diffs[1]
}

// run sends commands whose words are separated by spaces.
func (s server) run(commands ...string) {
	for _, line := range commands {
		var args []any
		for word := range strings.FieldsSeq(line) {
			args = append(args, word)
		}
		s.Do(args...)
	}
}

func named(d ReplicaDiff) map[string]string {
	all := map[string]string{}
	for _, k := range d.Keys {
		all[k.Key.Name] = k.How
	}
	return all
}

// TestCompareReplicasFindsEachKind gives one replica other encodings, so that most of its payloads differ.
//
//suite:engines
func TestCompareReplicasFindsEachKind(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.two.run("CONFIG SET hash-max-ziplist-entries 0", "CONFIG SET zset-max-ziplist-entries 0",
		"CONFIG SET rdbcompression no")
	keytest.Fill(t, g.master.Client, "k", 1200)
	stream := func(name string) []string {
		return []string{"XADD " + name + " 1-1 f v", "XADD " + name + " 2-1 f v", "XGROUP CREATE " + name + " g 0",
			"XREADGROUP GROUP g alice COUNT 1 STREAMS " + name + " >"}
	}
	large := strings.Repeat("x", DefaultMaxBytes+1)
	type planted struct {
		master       []string
		replica, how string
	}
	cases := map[string]planted{
		"missing":   {[]string{"SET missing 1"}, "DEL missing", Missing},
		"extra":     {nil, "SET extra 1", Extra},
		"empty":     {[]string{"SET empty 1"}, "DEL empty", Missing},
		"string":    {[]string{"SET string 1"}, "SET string 2", OtherValue},
		"type":      {[]string{"SADD type 1"}, "SET type 1", OtherValue},
		"list":      {[]string{"RPUSH list a b"}, "RPOPLPUSH list list", OtherValue},
		"set":       {[]string{"SADD set a b"}, "SREM set a", OtherValue},
		"hash":      {[]string{"HSET hash a 1"}, "HSET hash a 2", OtherValue},
		"zset":      {[]string{"ZADD zset 1 a"}, "ZADD zset 1.5 a", OtherValue},
		"counted":   {[]string{"PFADD counted a"}, "PFADD counted b", OtherValue},
		"persisted": {[]string{"SET persisted 1 EX 9000"}, "PERSIST persisted", OtherExpiry},
		"expiry":    {[]string{"SET expiry 1 EX 9000"}, "EXPIRE expiry 8000", OtherExpiry},
		"entry":     {stream("entry"), "XDEL entry 2-1", OtherValue},
		"acked":     {stream("acked"), "XACK acked g 1-1", OtherValue},
		"owner":     {stream("owner"), "XCLAIM owner g bob 0 1-1", OtherValue},
		"position":  {stream("position"), "XGROUP SETID position g 2-1", OtherValue},
		"group":     {stream("group"), "XGROUP CREATE group h 0", OtherValue},
		"lost":      {[]string{"SET lost " + large}, "DEL lost", Missing},
		"grown":     {[]string{"SET grown 1"}, "SET grown " + large, OtherValue},
		"postponed": {[]string{"SET postponed 1 PXAT 4000000000000"}, "PEXPIREAT postponed 4000000070000", OtherExpiry},
		// Healthy copies of these differ.
		"drifted": {[]string{"SET drifted 1 PXAT 4000000000000"}, "PEXPIREAT drifted 4000000000040", ""},
		"cached":  {[]string{"PFADD cached a b"}, "PFCOUNT cached", ""},
		"reread": {append(stream("reread"), "XREADGROUP GROUP g alice STREAMS reread 0",
			"XREADGROUP GROUP g idle STREAMS reread 0"), "PING", ""},
	}
	if g.master.has("hpersist") {
		expiring := func(name string) []string {
			return []string{"HSET " + name + " a 1 b 2", "HEXPIRE " + name + " 9000 FIELDS 1 a"}
		}
		cases["field"] = planted{expiring("field"), "HPERSIST field FIELDS 1 a", OtherExpiry}
		cases["fields"] = planted{[]string{"HSET fields a 1"}, "HEXPIRE fields 9000 FIELDS 1 a", OtherExpiry}
		cases["kept"] = planted{expiring("kept"), "PING", ""}
	}
	want := map[string]string{"elsewhere": Extra, "third": Missing}
	for _, c := range cases {
		g.master.run(c.master...)
	}
	g.master.Do("SET", "empty", "")
	g.master.run("SELECT 3", "SET third 1", "SELECT 0")
	g.sync(t)
	for name, c := range cases {
		if g.one.run(c.replica); c.how != "" {
			want[name] = c.how
		}
	}
	g.one.run("SELECT 3", "DEL third", "SELECT 5", "SET elsewhere 1", "SELECT 0")
	changes := g.master.Info("rdb_changes_since_last_save")

	var progress int64
	one, two := g.compare(t, ReplicaOptions{Progress: func(keys int64) { progress = keys }})
	if diff := cmp.Diff(want, named(one)); diff != "" || one.Differing() != int64(len(want)) || one.Uncompared != 0 {
		t.Errorf("the changed replica: %s\n%s", one, diff)
	}
	total := g.master.Do("DBSIZE").(int64) + 1
	if two.Equal != total || two.Differences() != 0 || two.Uncompared != 0 || one.Agreed != 0 || progress != total {
		t.Errorf("the intact replica, with %d of %d keys read: %s", progress, total, two)
	}
	if now := g.master.Info("rdb_changes_since_last_save"); now != changes {
		t.Errorf("the comparison changed the master: %s changes, then %s", changes, now)
	}
	one, _ = g.compare(t, ReplicaOptions{Types: []string{"zset", "list"}, Rate: 100_000})
	if diff := cmp.Diff(map[string]string{"zset": OtherValue, "list": OtherValue}, named(one)); diff != "" || one.Equal != 300 {
		t.Errorf("two types: %s\n%s", one, diff)
	}
}

//suite:engines
func TestReplicasAgreeAgainstTheMaster(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.master.run("SET deleted 1", "SET changed 1", "SET split 1")
	g.sync(t)
	g.master.Do("EVAL", `redis.set_repl(redis.REPL_NONE) redis.call("DEL", "deleted") return redis.call("INCR", "changed")`, 0)
	g.one.run("SET split 2")
	g.two.run("SET split 3")
	var libraries []string
	if g.master.has("function") {
		g.one.Do("FUNCTION", "LOAD", library)
		libraries = []string{"lib"}
	}
	one, two := g.compare(t, ReplicaOptions{})
	if one.Differing() != 3 || two.Differences() != 3 || one.Agreed != 2 || two.Agreed != 2 || !cmp.Equal(one.Libraries, libraries) {
		t.Errorf("got %+v and %+v", one, two)
	}
}

// TestNoDifferenceUnderWrites uses writes that restore the earlier value, which a second read of the master misses.
//
//suite:engines
func TestNoDifferenceUnderWrites(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	cycles := [][]string{
		{"SET lock# 1", "DEL lock#"}, {"INCR n#", "DECR n#"}, {"RPUSH queue# job", "LPOP queue#"},
		{"SET brief# 1 PX 3"}, {"SET second# 1 PX 1001"}, {"SET ttl# 1 EX 900", "PERSIST ttl#"},
		{"XGROUP CREATE stream# g 0 MKSTREAM", "XGROUP DESTROY stream# g"}, {"SADD members# a b", "SET members# 1", "DEL members#"},
	}
	if g.master.has("hpexpire") {
		cycles = append(cycles, []string{"HSET h# a 1 b 2", "HPEXPIRE h# 3 FIELDS 1 a"}, []string{"HSET i# a 1", "HPEXPIRE i# 2 FIELDS 1 a"})
	}
	g.master.run("SET still 1", "SET hot 0")
	g.sync(t)
	g.one.run("SET still 2")
	client := goredis.NewClient(&goredis.Options{Addr: g.master.Addr, Password: g.master.Password})
	defer client.Close()
	var stop atomic.Bool
	var writer sync.WaitGroup
	defer func() { stop.Store(true); writer.Wait() }()
	writer.Go(func() {
		for step := 0; !stop.Load(); step++ {
			pipe := client.Pipeline()
			for i := range 10 * len(cycles) {
				cycle := cycles[i%len(cycles)]
				var args []any
				for word := range strings.FieldsSeq(strings.ReplaceAll(cycle[step%len(cycle)], "#", fmt.Sprint(i))) {
					args = append(args, word)
				}
				pipe.Do(context.Background(), args...)
			}
			pipe.Do(context.Background(), [][]any{{"FUNCTION", "LOAD", library}, {"FUNCTION", "DELETE", "lib"}}[step%2]...)
			_, _ = pipe.Exec(context.Background())
		}
	})
	for range 15 {
		one, two := g.compare(t, ReplicaOptions{})
		if one.Differences() != 1 || named(one)["still"] != OtherValue || two.Differences() != 0 {
			t.Fatalf("got %+v and %+v", one, two)
		}
	}
}

// onRequest is a dialer whose connections call a function before they send a request.
type onRequest func(request string)

func (f onRequest) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	return hookedConn{c, f}, err
}

type hookedConn struct {
	net.Conn
	before onRequest
}

func (c hookedConn) Write(b []byte) (int, error) {
	c.before(string(b))
	return c.Conn.Write(b)
}

// TestChangeThatIsUndoneIsHot changes a key just before each read of a replica, and restores it for the master's.
//
//suite:engines
func TestChangeThatIsUndoneIsHot(t *testing.T) {
	t.Parallel()
	const pending = "XADD k 1-1 f v;XGROUP CREATE k g 0;XREADGROUP GROUP g alice STREAMS k >"
	for name, c := range map[string]struct{ create, change, undo string }{
		"a string":         {"SET k 1", "SET k 2", "SET k 1"},
		"a consumer group": {"XGROUP CREATE k g 0 MKSTREAM", "XGROUP SETID k g 5", "XGROUP SETID k g 0"},
		"an owner":         {pending, "XCLAIM k g bob 0 1-1", "XCLAIM k g alice 0 1-1"},
		"an idle entry":    {pending, "XAUTOCLAIM k g bob 0 0", "XAUTOCLAIM k g alice 0 0"},
		"a pending entry":  {pending, "XACK k g 1-1", "XCLAIM k g alice 0 1-1 FORCE"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master := start(t)
			replica := master.replica(t)
			master.run(append(strings.Split(c.create, ";"), "WAIT 1 0")...)
			settled, read := false, regexp.MustCompile("MEMORY|MGET|DUMP")
			before := func(s Server, commands ...string) Server {
				s.Dialer = onRequest(func(request string) {
					if read.MatchString(request) && !settled {
						master.run(commands...)
					}
				})
				return s
			}
			sh := Shard{Master: before(master.Server, c.undo), Replicas: []Server{before(replica.Server, c.change, "WAIT 1 0")}}
			diffs, err := CompareReplicas(t.Context(), sh, ReplicaOptions{})
			if err != nil || diffs[0].Err != nil || diffs[0].Differing() != 0 || diffs[0].Hot != 1 {
				t.Errorf("got %+v, %v", diffs, err)
			}
			diffs, err = CompareReplicas(t.Context(), sh, ReplicaOptions{Settle: func(context.Context) error {
				settled = true
				return nil
			}})
			if err != nil || diffs[0].Equal != 1 || diffs[0].Uncompared != 0 {
				t.Errorf("after the writes have stopped: %+v, %v", diffs, err)
			}
		})
	}
}

func TestCompareReplicasWhenAServerChanges(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		event   func(group)
		changed bool
	}{
		"a replica is promoted": {func(g group) { g.one.run("REPLICAOF NO ONE", "FLUSHALL") }, true},
		"the master is demoted": {func(g group) { g.master.run("REPLICAOF 127.0.0.1 " + g.one.Info("tcp_port")) }, true},
		"the master dies":       {func(g group) { g.master.Stop(syscall.SIGKILL) }, true},
		"a replica dies":        {func(g group) { g.one.Stop(syscall.SIGKILL) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t)
			keytest.Fill(t, g.master.Client, "k", 3000)
			var once sync.Once
			diffs, err := CompareReplicas(t.Context(), g.shard(), ReplicaOptions{Progress: func(int64) {
				once.Do(func() { c.event(g) })
			}})
			if c.changed {
				if !errors.Is(err, ErrChanged) {
					t.Errorf("got %+v, %v", diffs, err)
				}
			} else if err != nil || diffs[0].Err == nil || diffs[0].Differing() != 0 || diffs[1].Err != nil || diffs[1].Equal != 3000 {
				t.Errorf("got %+v, %v", diffs, err)
			}
		})
	}
}

func TestLaggingReplicaIsAwaited(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	keytest.Fill(t, g.master.Client, "k", 100)
	var once sync.Once
	one, _ := g.compare(t, ReplicaOptions{Rate: 1000, Progress: func(int64) {
		once.Do(func() {
			g.one.run("CONFIG SET masterauth wrong", "CLIENT KILL TYPE master")
			waittest.For(t, waittest.Limit, "the link is down", func() bool { return g.one.Info("master_link_status") == "down" })
			g.master.run("FLUSHALL")
			keytest.Fill(t, g.master.Client, "other", 100)
			time.AfterFunc(300*time.Millisecond, func() { g.one.run("CONFIG SET masterauth secret") })
		})
	}})
	if one.Differing() != 0 || one.Uncompared != 0 {
		t.Errorf("got %s", one)
	}
}

func TestRateIsLimited(t *testing.T) {
	t.Parallel()
	g := startGroup(t)
	g.master.run("SET large " + strings.Repeat("x", 300*bytesPerKey))
	for i := range 300 {
		g.master.Do("SET", i, i)
	}
	began := time.Now()
	if g.compare(t, ReplicaOptions{Rate: 1000}); time.Since(began) < 500*time.Millisecond {
		t.Errorf("the equivalent of 600 keys took %s at 1,000 a second", time.Since(began))
	}
}
