package fleettest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// endsIn is how long three masters that end may wait for their replicas in all. Left alone each
// waits for what they acknowledge once a second, which makes two seconds together.
const endsIn = time.Second

// lastWait is how long a master that has ended waited for its replicas, by its log. Its saving and
// its exit take what disk and processors give, and say nothing of the agent.
func lastWait(t *testing.T, log string) time.Duration {
	t.Helper()
	last := func(words string) time.Time {
		lines := regexp.MustCompile(`(?m)^\d+:[MS] (.{24}) . .*`+words).FindAllStringSubmatch(log, -1)
		if len(lines) == 0 {
			t.Fatalf("no %q in its log:\n%s", words, log)
		}
		at, err := time.Parse("02 Jan 2006 15:04:05.000", lines[len(lines)-1][1])
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	return last("Calling fsync.. on the AOF file").Sub(last("User requested shutdown"))
}

// TestShutdownByHand: a master that somebody has end takes no more writes, and waits for its
// replicas. They acknowledge at once, and another one takes over soon.
func TestShutdownByHand(t *testing.T) {
	t.Parallel()
	f := bring(t, 3, calm)
	l := &ledger{written: map[string]bool{}}
	var all time.Duration
	for round := range 3 {
		master := index(t, f.WaitServing(failoverIn).Master.Node)
		enough := l.confirmed() + 50
		w := l.start(t, f, master, fmt.Sprint(round))
		eventually(t, failoverIn, "confirmed writes", func() bool { return l.confirmed() >= enough })
		units := f.Units(master)
		was, err := units.Status(t.Context(), redisID)
		if err != nil {
			t.Fatal(err)
		}
		signal(t, f, master, fleet.KindRedis, syscall.SIGTERM)
		eventually(t, failoverIn, "it has ended", func() bool {
			now, err := units.Status(t.Context(), redisID)
			return err == nil && now.PID != was.PID
		})
		took := lastWait(t, read(t, filepath.Join(folder(f, master, fleet.KindRedis), "redis.log")))
		t.Logf("round %d: %s", round+1, took)
		all += took
		w.stop()
		now := index(t, f.WaitFor(failoverIn, "another master", func(a fleet.Assessment) bool {
			return a.Master != nil && a.Master.Node != fmt.Sprintf("n%d", master)
		}).Master.Node)
		l.check(t, f.client(t, now))
	}
	if all > endsIn {
		t.Errorf("three masters waited %s for their replicas", all)
	}
}

// TestShutdownThatFails: a master that cannot write its data down goes on after all, though
// another one may have taken its place by then. It takes no write that is lost.
func TestShutdownThatFails(t *testing.T) {
	t.Parallel()
	f := bring(t, 3, calm)
	replaced := func(master int) bool {
		in, err := f.Redis(master).Observe(t.Context())
		return err == nil && in.Role == fleet.RoleReplica
	}
	for round := range 10 {
		master := index(t, f.WaitServing(failoverIn).Master.Node)
		dump := filepath.Join(filepath.Dir(confFile(f, master)), "dump.rdb")
		if err := errors.Join(os.RemoveAll(dump), os.MkdirAll(filepath.Join(dump, "no file can take its place"), 0o700)); err != nil {
			t.Fatal(err)
		}
		writer, stopped := f.client(t, master), make(chan struct{})
		ctx, stop := context.WithCancel(t.Context())
		var acked []string
		go func() {
			defer close(stopped)
			for n := 0; ctx.Err() == nil; n++ {
				if key := fmt.Sprintf("%d-%d", round, n); writer.Set(ctx, key, key, 0).Err() == nil {
					acked = append(acked, key)
				}
			}
		}()
		time.Sleep(100 * time.Millisecond)
		if err := f.client(t, master).Do(t.Context(), "SHUTDOWN", "SAVE").Err(); err == nil {
			t.Fatal("it was to end, and answers OK")
		}
		time.Sleep(time.Second)
		stop()
		<-stopped
		if err := os.RemoveAll(dump); err != nil {
			t.Fatal(err)
		}
		moved := replaced(master)
		now := f.client(t, index(t, f.WaitServing(failoverIn).Master.Node))
		for _, key := range acked {
			if now.Get(t.Context(), key).Val() != key {
				t.Fatalf("round %d: of %d acknowledged writes %s is lost", round+1, len(acked), key)
			}
		}
		t.Logf("round %d: %d writes, another master: %v", round+1, len(acked), moved)
		if moved {
			eventually(t, failoverIn, "nothing keeps the old master from serving again", func() bool {
				return !strings.Contains(read(t, memoryFile(f, master)), "gave_up")
			})
			return
		}
	}
	t.Error("each time it went on as the master")
}
