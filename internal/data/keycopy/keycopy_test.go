package keycopy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

type server struct {
	*redistest.Proc
	Server
}

func start(t testing.TB, lines ...string) server {
	t.Helper()
	port := redistest.FreePort(t, "127.0.0.1")
	conf := fmt.Sprintf("port %d\nbind 127.0.0.1\nrequirepass secret\nmasterauth secret\nsave \"\"\nrepl-diskless-sync-delay 0\n%s\n", port, strings.Join(lines, "\n"))
	at := Server{Addr: fmt.Sprint("127.0.0.1:", port), Password: "secret"}
	return server{redistest.Start(t, redistest.Write(t, t.TempDir(), "redis.conf", []byte(conf)), at.Addr, at.Password), at}
}

func (s server) replica(t testing.TB) server {
	host, port, _ := net.SplitHostPort(s.Addr)
	r := start(t, "replicaof "+host+" "+port)
	waittest.For(t, waittest.Limit, "the link is up", func() bool { return r.Info("master_link_status") == "up" })
	return r
}

func (s server) side(t testing.TB, replicas ...Server) *Side {
	return open(t, Shard{Master: s.Server, Replicas: replicas})
}

func open(t testing.TB, shards ...Shard) *Side {
	t.Helper()
	s, err := Open(t.Context(), shards...)
	errtest.Must(t, err)
	t.Cleanup(s.Close)
	return s
}

// has reports whether the engine supports command.
func (s server) has(command string) bool {
	return !isUnknownCommand(s.Client.Do(context.Background(), command).Err())
}

func copyAll(t testing.TB, from, to *Side) Done {
	t.Helper()
	errtest.Must(t, Check(t.Context(), from, to))
	done, err := Copy(t.Context(), from, to, nil)
	if err = errors.Join(err, to.AwaitReplicas(t.Context())); err != nil {
		t.Fatal(err)
	}
	return done
}

const library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"

// TestCopyAll uses different encodings on the target, so that most payloads differ.
//
//suite:engines
func TestCopyAll(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"usual": nil, "no PEXPIRETIME, no MEMORY": {`rename-command MEMORY ""`, `rename-command PEXPIRETIME ""`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := start(t), start(t, "hash-max-ziplist-entries 0", "zset-max-ziplist-entries 0", "rdbcompression no")
			if lines != nil && a.has("pexpiretime") {
				a = start(t, lines...)
			}
			replica := b.replica(t)
			keytest.Fill(t, a.Client, "k", 1200)
			expiry := time.Now().Add(time.Hour).Truncate(time.Second)
			a.Do("SET", "dated", "x")
			a.Do("PEXPIREAT", "dated", expiry.UnixMilli())
			a.Do("SET", "moved", "x")
			a.Do("MOVE", "moved", 5)
			if a.has("function") {
				a.Do("FUNCTION", "LOAD", library)
			}
			from, to := a.side(t), b.side(t, replica.Server)
			if done := copyAll(t, from, to); done.Keys != 1202 {
				t.Errorf("%+v", done)
			}
			if d := keytest.Differing(keytest.Read(t, a.Client), keytest.Read(t, replica.Client)); len(d) > 0 {
				t.Errorf("the replica differs in %q", d)
			}
			most, ttl, least := time.Until(expiry), b.Client.PTTL(t.Context(), "dated").Val(), time.Until(expiry)
			if ttl > most+time.Second || ttl < least-time.Second {
				t.Errorf("the key expires in %s, want %s", ttl, least)
			}
			if a.has("function") && b.Do("FCALL", "one", 0) != int64(1) || !strings.HasPrefix(b.Info("db5"), "keys=1,") {
				t.Error("the function or database 5 is missing")
			}
			if d, err := Compare(t.Context(), from, to); err != nil || d.Equal != 1202 || d.Differing() != 0 {
				t.Errorf("%s, %v", d, err)
			}
		})
	}
}

//suite:engines
func TestCompareNames(t *testing.T) {
	t.Parallel()
	a, b := start(t), start(t, "databases 2")
	keytest.Fill(t, a.Client, "k", 40)
	a.Do("HSET", "fading", "f", 1)
	from, to := a.side(t), b.side(t)
	copyAll(t, from, to)
	want := map[string]string{"k1": Missing, "new": Extra, "k9": OtherExpiry, "far": Missing}
	for _, c := range [][]any{{"APPEND", "k8", "x"}, {"LSET", "k2", 0, "x"}, {"SADD", "k3", "x"}, {"HSET", "k4", "m0:4", 9}, {"ZINCRBY", "k13", 1e-9, "m0:13"},
		{"XACK", "k7", "readers", "1-1"}, {"XDEL", "k23", "2-1"}, {"SET", "k18", "another type"}, {"HEXPIRE", "fading", 1000, "FIELDS", 1, "f"}} {
		if b.has(c[0].(string)) {
			b.Do(c...)
			want[c[1].(string)] = OtherValue
		}
	}
	b.Do("DEL", "k1")
	b.Do("SET", "new", 1)
	b.Do("EXPIRE", "k9", 1000)
	a.Do("SET", "far", 1)
	a.Do("MOVE", "far", 9)
	d, err := Compare(t.Context(), from, to)
	got := map[string]string{}
	for _, difference := range d.Keys {
		got[difference.Key.Name] = difference.How
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" || d.Differing() != int64(len(want)) {
		t.Fatalf("%s, %v\n%s", d, err, diff)
	}

	keys := []Key{{Name: "never there"}}
	for name := range want {
		keys = append(keys, Key{Name: name}, Key{Name: name})
	}
	a.Do("FLUSHDB") // all but "far"
	keytest.Fill(t, a.Client, "k", 40)
	if done, err := CopyKeys(t.Context(), from, to, keys); err != nil || b.Do("EXISTS", "new") != int64(0) || done.Keys+done.Gone != int64(len(want))+1 {
		t.Fatalf("%+v, %v", done, err)
	}
	if d, err := Compare(t.Context(), from, to); err != nil || slices.ContainsFunc(d.Keys, func(difference Difference) bool { return want[difference.Key.Name] != "" && difference.Key.DB == 0 }) {
		t.Fatalf("%s, %v", d, err)
	}
}

// TestCopyWhatHasExpired copies from a replica, which retains expired data. A scratch server is
// also a replica.
//
//suite:engines
func TestCopyWhatHasExpired(t *testing.T) {
	t.Parallel()
	a, b := start(t), start(t)
	a.Do("HSET", "some", "brief", 1, "lasting", 2)
	a.Do("HSET", "all", "brief", 1)
	a.Do("HSET", "later", "f", 1, "g", 2)
	a.Do("SET", "brief", 1, "PX", 500)
	want := 3
	if a.has("hpexpire") {
		a.Do("HPEXPIRE", "some", 500, "FIELDS", 1, "brief")
		a.Do("HPEXPIRE", "all", 500, "FIELDS", 1, "brief")
		a.Do("HEXPIRE", "later", 5000, "FIELDS", 1, "f")
		want = 2
	}
	a.Do("REPLICAOF", "127.0.0.1", 0)
	time.Sleep(500 * time.Millisecond)
	from, to := a.side(t), b.side(t)
	copyAll(t, from, to)
	for range 2 { // before and after the target has removed the fields
		if d, err := Compare(t.Context(), from, to); err != nil || d.Differing() != 0 {
			t.Errorf("%s, %v", d, err)
		}
		waittest.For(t, waittest.Limit, "what has expired is gone", func() bool { return b.Do("DBSIZE") == int64(want) })
	}
}

func TestCopyBySlot(t *testing.T) {
	t.Parallel()
	a, low, high := start(t), start(t), start(t)
	keytest.Fill(t, a.Client, "k", 300)
	lower := fleet.AllSlots().Lowest(4096)
	from, to := a.side(t), open(t, Shard{Master: low.Server, Slots: lower}, Shard{Master: high.Server, Slots: fleet.AllSlots().Without(lower)})
	copyAll(t, from, to)
	for name := range keytest.Read(t, a.Client) {
		if there := low.Do("EXISTS", name) == int64(1); there != lower.Has(fleet.SlotOf(name)) || there == (high.Do("EXISTS", name) == int64(1)) {
			t.Errorf("%q is in the wrong shard", name)
		}
	}
	a.Do("SETRANGE", "{b}large", 8<<20, "x") // slot 3300
	if shares, err := Shares(t.Context(), from, to); err != nil || shares[0] < 0.9 || shares[1] <= 0 {
		t.Errorf("%v, %v", shares, err)
	}
}

//suite:engines
func TestCheckRefuses(t *testing.T) {
	t.Parallel()
	a := start(t, "rdbcompression no")
	a.Do("SET", "moved", 1)
	a.Do("MOVE", "moved", 3)
	a.Do("SETRANGE", "large", 2<<20, "x")
	from := a.side(t)
	for line, words := range map[string]string{"databases 3": "`databases` to 4", "proto-max-bulk-len 1mb": `"large" has 2097`} {
		to := start(t, line).side(t)
		if err := Check(t.Context(), from, to); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: %v", line, err)
		}
		if _, err := CheckLive(t.Context(), from, to, func(int64) {}); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%s, live: %v", line, err)
		}
	}
	b := start(t)
	if err := b.side(t).shards[0].checkReadsVersion(t.Context(), from.shards[0], 999); !errors.Is(err, ErrNewer) {
		t.Errorf("a payload of a later format: %v", err)
	}
	if err := Check(t.Context(), from, b.side(t)); err != nil || b.Do("DBSIZE") != int64(0) {
		t.Errorf("a check that passes: %v, and %v keys", err, b.Do("DBSIZE"))
	}
	if _, err := Open(t.Context(), Shard{Master: Server{Addr: b.Addr, Password: "wrong"}}); err == nil || errors.Is(err, ErrChanged) {
		t.Errorf("a wrong password: %v", err)
	}
}

// TestSettleNotices checks that AwaitReplicas detects faults that can lose keys after RESTORE was
// acknowledged.
func TestSettleNotices(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(master, replica server){
		"a replica is promoted, and its master does not know": func(_, replica server) { replica.Do("REPLICAOF", "NO", "ONE") },
		"a failover there and back": func(master, _ server) {
			master.Do("REPLICAOF", "127.0.0.1", 0)
			master.Do("REPLICAOF", "NO", "ONE")
		},
		"the master is gone": func(master, _ server) { master.Stop(syscall.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master := start(t)
			replica := master.replica(t)
			to := master.side(t, replica.Server)
			errtest.Must(t, to.AwaitReplicas(t.Context()))
			if fault(master, replica); !errors.Is(to.AwaitReplicas(t.Context()), ErrChanged) {
				t.Error("it was not noticed")
			}
		})
	}
	t.Run("eviction", func(t *testing.T) {
		t.Parallel()
		a, b := start(t), start(t, "maxmemory 4mb", "maxmemory-policy allkeys-random")
		for i := range 80 {
			a.Do("SETRANGE", i, 100<<10, "x")
		}
		to := b.side(t)
		_, err := Copy(t.Context(), a.side(t), to, nil)
		if err = errors.Join(err, to.AwaitReplicas(t.Context())); err == nil || !strings.Contains(err.Error(), "evicted") {
			t.Error(err)
		}
		a.Do("FLUSHALL")
		a.Do("SET", "k", 1)
		errtest.Must(t, to.Clear(t.Context(), "half"))
		copyAll(t, a.side(t), to) // evictions before Clear do not count
	})
}

func TestMarkClearClaim(t *testing.T) {
	t.Parallel()
	ctx, a, b := t.Context(), start(t), start(t)
	a.Do("SETRANGE", "large", 8<<20, "x")
	a.Do("CONFIG", "SET", "maxmemory", "4mb")
	first, second := a.side(t), a.side(t)
	if err := errors.Join(first.Claim(ctx, "one"), first.Mark(ctx, "half"), first.Clear(ctx, "half")); err != nil {
		t.Fatal("a server that is full: ", err)
	}
	if mark, err := second.Marked(ctx); mark != "half" || err != nil || a.Do("DBSIZE") != int64(1) {
		t.Errorf("the mark is %q, %v", mark, err)
	}
	a.Do("SET", fleet.ProbeKey("main"), 1)
	if n, err := first.Own(ctx); n != 2 || err != nil || copyAll(t, first, b.side(t)).Keys != 0 {
		t.Errorf("of its %d own keys some were copied: %v", n, err)
	}
	third := a.side(t)
	if err := third.Claim(ctx, "two"); !errors.Is(err, ErrClaimed) {
		t.Errorf("a second claim: %v", err)
	}
	first.Close()
	waittest.For(t, waittest.Limit, "the claim ends with its side", func() bool { return second.Claim(ctx, "two") == nil })
}

// TestCopyAfterIdleTimeout checks that a connection which the server has closed meanwhile is not taken for a failover.
func TestCopyAfterIdleTimeout(t *testing.T) {
	t.Parallel()
	a, b := start(t), start(t)
	a.Do("SET", "k", 1)
	from, to := a.side(t), b.side(t)
	copyAll(t, from, to)
	a.Do("CLIENT", "KILL", "TYPE", "normal")
	a.Do("SET", "k", 2)
	time.Sleep(recheckAfter)
	if _, err := CopyKeys(t.Context(), from, to, []Key{{Name: "k"}}); err != nil || b.Do("GET", "k") != "2" {
		t.Error(err)
	}
}

// TestCompareByDigest uses other encodings on the target, and changes that keep a value's length and bytes.
//
//suite:engines
func TestCompareByDigest(t *testing.T) {
	t.Parallel()
	a, b := start(t), start(t, "hash-max-ziplist-entries 0", "zset-max-ziplist-entries 0", "rdbcompression no")
	long := strings.Repeat("x", 100<<10)
	from, to := a.side(t), b.side(t)
	for _, tc := range []struct{ command, same, other string }{
		{"HSET", "a 1 b 2", "a 2 b 1"}, {"HSET", "ab c", "a bc"}, {"HSET", "a b", "b a"},
		{"ZADD", "0.1 a -0 b", "0 a 0.1 b"}, {"SADD", "a b " + long, "a c " + long},
		{"RPUSH", long + " a b", long + " b a"}, {"RPUSH", "a a " + long, "b b " + long}, {"SET", long + "a", long + "b"},
	} {
		for words, differing := range map[string]int64{tc.same: 0, tc.other: 1} {
			for s, words := range map[server]string{a: tc.same, b: words} {
				args := []any{tc.command, "k"}
				for word := range strings.FieldsSeq(words) {
					args = append(args, word)
				}
				s.Do("DEL", "k")
				s.Do(args...)
			}
			if d, err := Compare(t.Context(), from, to); err != nil || d.Other != differing || d.Equal != 1-differing {
				t.Errorf("%s %.20s and %.20s: %s, %v", tc.command, tc.same, words, d, err)
			}
		}
	}
}

//suite:engines
func TestDeferRewrites(t *testing.T) {
	t.Parallel()
	master, manual := start(t), start(t, rewriteSetting+" 100mb")
	replica := master.replica(t)
	want := func(when string, size int64) {
		t.Helper()
		for s, size := range map[server]int64{master: size, replica: size, manual: 100 << 20} {
			if got := s.Client.ConfigGet(t.Context(), rewriteSetting).Val()[rewriteSetting]; got != fmt.Sprint(size) {
				t.Errorf("%s: %s has %s, want %d", when, s.Addr, got, size)
			}
		}
	}
	side := master.side(t, replica.Server, manual.Server)
	ctx, cancel := context.WithCancel(t.Context())
	resume := side.DeferRewrites(ctx, 5<<30+7)
	want("during a copy", 5<<30+1)
	cancel()
	side.Close()
	resume()
	want("after an interrupt", defaultRewriteSize)
	side.DeferRewrites(t.Context(), 1<<30) // as if killed
	side.DeferRewrites(t.Context(), 1)()
	want("after the next copy", defaultRewriteSize)
	logging := start(t, "appendonly yes")
	logging.Do("SET", "flushed", strings.Repeat("x", 3*rewriteStep))
	logging.side(t).DeferRewrites(t.Context(), 1<<30)
	if got := logging.Client.ConfigGet(t.Context(), rewriteSetting).Val()[rewriteSetting]; got != fmt.Sprint(1<<30+3*rewriteStep+1) {
		t.Errorf("an AOF that is not empty may grow to %s", got)
	}
}

func TestPace(t *testing.T) {
	for done, want := range map[int64]string{
		400: "400 of about 30000 keys (200 keys/s, 2m28s left)", 30002: "30002 of about 30000 keys (15001 keys/s, 0s left)",
	} {
		if got := Pace(done, 30000, 2*time.Second); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCut(t *testing.T) {
	got := splitBySize(strings.Fields("a b c d e"), []int64{1, batchBytes - 1, 1, 10 * batchBytes, 1}, batchBytes)
	if diff := cmp.Diff([][]string{{"a", "b"}, {"c"}, {"d"}, {"e"}}, got); diff != "" {
		t.Error(diff)
	}
}

// BenchmarkCopy copies keys of all types to a target with a replica.
func BenchmarkCopy(b *testing.B) {
	const keys = 200000
	source, target := start(b), start(b)
	keytest.Fill(b, source.Client, "k", keys)
	from, to := source.side(b), target.side(b, target.replica(b).Server)
	for name, work := range []func(){func() { copyAll(b, from, to) }, func() { _, _ = Compare(b.Context(), from, to) }} {
		b.Run([]string{"copy", "compare"}[name], func(b *testing.B) {
			for b.Loop() {
				work()
			}
			b.ReportMetric(float64(keys*b.N)/b.Elapsed().Seconds(), "keys/s")
		})
	}
}

func TestChangesIgnoreTheProbeOfANewGroup(t *testing.T) {
	source, target := start(t), start(t)
	source.Do("SET", "a", "1")
	target.Do("SET", fleet.ProbeKey("main"), "1")
	to := target.side(t)
	want := func(after string, writes bool) {
		t.Helper()
		if n, err := to.Changes(t.Context()); err != nil || (n > 0) != writes {
			t.Errorf("%d changes after %s (%v)", n, after, err)
		}
	}
	if _, err := CheckLive(t.Context(), source.side(t), to, func(int64) {}); err != nil {
		t.Fatal(err)
	}
	want("the checks", false)
	target.Do("DEL", fleet.ProbeKey("main"))
	want("the probe's deletion", false)
	to = target.side(t)
	target.Do("RPUSH", "queue", "job")
	want("one write", true)
	target.Do("LPOP", "queue")
	want("writes that leave no key", true)
}
