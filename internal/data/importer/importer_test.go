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
	"github.com/redfleet/redfleet/internal/sys/errtest"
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

// fixture is a source with some keys, and an empty target.
type fixture struct {
	t        *testing.T
	old, new *goredis.Client
	Options
	inSync chan struct{}
}

func newFixture(t *testing.T, sourceConfig ...string) *fixture {
	t.Helper()
	f := newEmptyFixture(t, sourceConfig...)
	keytest.Fill(t, f.old, "k", 200)
	return f
}

func newEmptyFixture(t *testing.T, sourceConfig ...string) *fixture {
	t.Helper()
	f := &fixture{t: t, inSync: make(chan struct{}, 16)}
	var to fleet.Addr
	f.old, f.From.Addr = server(t, sourceConfig...)
	f.new, to = server(t)
	f.From.Password, f.To = password, shards.Servers{Addrs: []fleet.Addr{to}, Password: password}
	f.Begun = func(context.Context) error { return nil }
	f.Progress = func(line string) {
		if strings.HasPrefix(line, "in sync") {
			f.inSync <- struct{}{}
		}
	}
	return f
}

var usual = CutOver{Pause: 30 * time.Second}

// follow starts the import and waits until it is in sync.
func (f *fixture) follow() {
	f.t.Helper()
	var running sync.WaitGroup
	failed := make(chan error, 1)
	running.Go(func() { _, err := Run(f.t.Context(), f.Options); failed <- err })
	f.t.Cleanup(running.Wait)
	select {
	case <-f.inSync:
	case err := <-failed:
		f.t.Fatal(err)
	}
}

func (f *fixture) do(args ...any) {
	f.t.Helper()
	if err := f.old.Do(f.t.Context(), args...).Err(); err != nil {
		f.t.Fatal(args, err)
	}
}

func (f *fixture) cutOver(how CutOver) Result {
	f.t.Helper()
	r, err := RequestCutOver(f.t.Context(), f.To, how)
	errtest.Must(f.t, err)
	f.equal(f.old, f.new)
	return r
}

func (f *fixture) equal(old, now *goredis.Client) {
	f.t.Helper()
	if differ := keytest.Differing(keytest.Read(f.t, old), keytest.Read(f.t, now)); len(differ) > 0 {
		f.t.Errorf("%d keys differ: %.300q", len(differ), fmt.Sprint(differ))
	}
}

// write increments a counter until the source refuses or stop is called. stop returns the last
// acknowledged value.
func (f *fixture) write() (stop func() int64) {
	var last atomic.Int64
	var ended atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !ended.Load() {
			n, err := f.old.Incr(context.Background(), "counter").Result()
			if err != nil {
				return
			}
			last.Store(n)
			time.Sleep(100 * time.Microsecond)
		}
	})
	stop = func() int64 { ended.Store(true); running.Wait(); return last.Load() }
	f.t.Cleanup(func() { stop() })
	waittest.For(f.t, waittest.Limit, "it writes", func() bool { return last.Load() > 0 })
	return stop
}

func refusedWith(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Fatalf("want an error with %q, got %v", words, err)
	}
}

func TestWhatTheSourceDoesNotReport(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do("XADD", "jobs", "*", "a", "1")
	f.follow()
	f.do("XADD", "later", "*", "a", "1")
	f.do("SET", "moved", "1")
	f.do("MOVE", "moved", 5)
	f.do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	waittest.For(t, waittest.Limit, "the stream is there", func() bool { return f.new.Exists(t.Context(), "later").Val() == 1 })
	for _, stream := range []string{"jobs", "later"} {
		f.do("XGROUP", "CREATE", stream, "workers", "0")
		f.do("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", stream, ">")
	}
	if r := f.cutOver(usual); r.Restarts != 0 || len(r.Fenced) != 1 {
		t.Errorf("%+v", r)
	}
	f.equal(inDatabase(t, f.From.Addr, 5), inDatabase(t, f.To.Addrs[0], 5))
	for _, stream := range []string{"jobs", "later"} {
		if pending, err := f.new.XPending(t.Context(), stream, "workers").Result(); err != nil || pending.Count != 1 {
			t.Errorf("the consumers of %s: %+v, %v", stream, pending, err)
		}
	}
	if one, err := f.new.FCall(t.Context(), "one", nil).Int(); one != 1 {
		t.Errorf("the function: %v", err)
	}
	refusedWith(t, f.old.Set(t.Context(), "late", 1, 0).Err(), "NOREPLICAS")
	refusedWith(t, f.old.Eval(t.Context(), "return redis.call('incr', 'late')", nil).Err(), "NOREPLICAS")
	f.Overwrite = true
	_, err := Run(t.Context(), f.Options)
	refusedWith(t, err, "already cut over")
}

func TestImportRestarts(t *testing.T) {
	t.Parallel()
	for _, harm := range [][]any{{"FLUSHDB"}, {"SWAPDB", 0, 1}, {"CLIENT", "KILL", "TYPE", "normal"}} {
		t.Run(fmt.Sprint(harm[0]), func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.follow()
			f.do(harm...)
			f.do("SET", "after", "1")
			<-f.inSync
			if r := f.cutOver(usual); r.Restarts != 1 {
				t.Errorf("%+v", r)
			}
		})
	}
}

// TestImportIsCut checks that after an interruption the source still accepts writes or the group
// has all of them.
func TestImportIsCut(t *testing.T) {
	t.Parallel()
	for _, label := range []effect.Label{LabelClear, LabelCopy, LabelPause, LabelLast, LabelFence, LabelResume} {
		for _, point := range []effect.Point{effect.Before, effect.After} {
			t.Run(fmt.Sprint(point, " ", label), func(t *testing.T) {
				t.Parallel()
				f, cut := newFixture(t), false
				stop := f.write()
				f.CutOver = &usual
				f.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
					if cut = cut || l == label && at == point; cut {
						return errors.New("killed")
					}
					return nil
				}
				if _, err := Run(t.Context(), f.Options); !cut {
					t.Fatalf("the import was not interrupted: %v", err)
				}
				f.do("CLIENT", "UNPAUSE") // instead of waiting for the pause to expire
				f.Overwrite = true
				if f.old.Set(t.Context(), "probe", 1, 0).Err() == nil {
					f.Hook, f.CutOver = nil, &usual
					if _, err := Run(t.Context(), f.Options); err != nil {
						t.Fatal(err)
					}
				} else {
					f.new.Del(t.Context(), "redfleet:copy:unfinished")
				}
				last := stop()
				if has, _ := f.new.Get(t.Context(), "counter").Int64(); has != last {
					t.Errorf("the source acknowledged %d, and the group has %d", last, has)
				}
				f.equal(f.old, f.new)
			})
		}
	}
}

// TestAnImportThatSlept checks that a stalled import does not empty a group that was refilled and
// is in use.
func TestAnImportThatSlept(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.Overwrite = true
	f.Progress = func(line string) {
		if strings.HasPrefix(line, "in sync") {
			f.new.FlushAll(t.Context())
			f.new.Set(t.Context(), "in-use", 1, 0)
			f.do("CLIENT", "KILL", "TYPE", "normal")
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := Run(ctx, f.Options)
	refusedWith(t, err, "not from this import")
	if f.new.Exists(t.Context(), "in-use").Val() != 1 {
		t.Error("it has emptied the group")
	}
}

// TestASourceThatEndsIdleConnections also uses TLS, which hides from the client's pool that a connection was closed.
func TestASourceThatEndsIdleConnections(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]bool{"plaintext": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			if secure {
				ca := f.useTLS()
				f.From.TLS.RootCAs = ca
			}
			f.do("CONFIG", "SET", "timeout", 5) // longer than a stall of the host
			f.CutOver = &usual
			f.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
				if l == LabelCopy && at == effect.After {
					time.Sleep(6500 * time.Millisecond)
				}
				return nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if r, err := Run(ctx, f.Options); err != nil || r.Restarts != 0 || len(r.Warnings) > 0 {
				t.Errorf("%+v, %v", r, err)
			}
		})
	}
}

func TestAWorkerThatOnlyRemovesIsAWriter(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do("SET", "job", 1)
	f.Hook = func(_ context.Context, l effect.Label, _ effect.Point) error {
		if l == LabelLast {
			f.old.Del(t.Context(), "job")
		}
		return nil
	}
	f.follow()
	_, err := RequestCutOver(t.Context(), f.To, stopped)
	refusedWith(t, err, "stop all its writers first")
}

func TestScriptsOfRedis6AreNotFenced(t *testing.T) {
	t.Parallel()
	_, err := (&source{version: "6.2.6"}).checkFence(t.Context())
	refusedWith(t, err, "--writers-stopped")
	for version, want := range map[string]bool{"6.0.20": true, "6.2.0": true, "6.2.7": false, "6.2.14": false, "7.0.0": false} {
		if got := scriptsIgnoreFence(version); got != want {
			t.Errorf("%s: got %v", version, got)
		}
	}
}

func TestAPauseThatRunsOut(t *testing.T) {
	t.Parallel()
	for _, slow := range []effect.Label{LabelLast, LabelFence} {
		f, once := newFixture(t), true
		stop := f.write()
		f.Hook = func(_ context.Context, l effect.Label, at effect.Point) error {
			if once && l == slow && at == effect.Before {
				once = false
				time.Sleep(800 * time.Millisecond)
				if slow == LabelLast {
					return f.old.Set(t.Context(), "late", 1, 0).Err() // blocks unless the pause expires
				}
			}
			return nil
		}
		f.follow()
		_, err := RequestCutOver(t.Context(), f.To, CutOver{Pause: 500 * time.Millisecond})
		refusedWith(t, err, "longer --pause")
		f.do("SET", "still", "open")
		f.cutOver(usual)
		stop()
	}
}

func TestASourceThatCannotBeReconfigured(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do("ACL", "SETUSER", "app", "on", `>pass "word"`, "~*", "+@all", "-config", "-client|pause", "-psync", "-sync", "-memory")
	f.From.User, f.From.Password = "app", `pass "word"`
	stop := f.write()
	f.CutOver = &usual
	_, err := Run(t.Context(), f.Options)
	refusedWith(t, err, "--writers-stopped")
	f.CutOver = nil
	f.follow()
	_, err = RequestCutOver(t.Context(), f.To, usual)
	refusedWith(t, err, "--writers-stopped")
	_, err = RequestCutOver(t.Context(), f.To, stopped)
	refusedWith(t, err, "stop all its writers first")
	stop()
	if r := f.cutOver(stopped); len(r.Fenced) != 0 || len(r.Warnings) != 1 {
		t.Errorf("%+v", r)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	run := func(edit func(*Options)) error {
		o := f.Options
		edit(&o)
		_, err := Run(t.Context(), o)
		return err
	}
	_, err := RequestCutOver(t.Context(), f.To, usual)
	refusedWith(t, err, "no import into this group is running")
	f.new.Set(t.Context(), "own", 1, 0)
	refusedWith(t, run(func(*Options) {}), ErrNotEmpty.Error()+" (keys: 1)")
	refusedWith(t, run(func(o *Options) { o.Overwrite, o.From.Addr = true, f.To.Addrs[0] }), "the target group itself")
	refusedWith(t, run(func(o *Options) { o.Overwrite, o.From.Password = true, "wrong" }), "--password-file")
	refusedWith(t, run(func(o *Options) { o.Overwrite, o.From.MasterName = true, "3" }), "is not a sentinel")
	if f.new.Exists(t.Context(), "own").Val() != 1 {
		t.Fatal("a refusal removed a key")
	}
	f.Overwrite = true
	f.follow()
	refusedWith(t, run(func(*Options) {}), keycopy.ErrClaimed.Error())
	f.new.Set(t.Context(), "stray", 1, 0)
	_, err = RequestCutOver(t.Context(), f.To, usual)
	refusedWith(t, err, "another client has written")
	f.do("SET", "still", "open")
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
