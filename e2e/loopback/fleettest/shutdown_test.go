//go:build integration || long

package fleettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestShutdownByHand sends SIGTERM to a master, which stops accepting writes and waits for its
// replicas. A replica with all confirmed writes must take over. Down-after exceeds the timeouts, so
// only the agent can trigger the failover.
func TestShutdownByHand(t *testing.T) {
	t.Parallel()
	f := bring(t, 3, func(g *fleet.GroupSpec) { g.Sentinel.DownAfter = fleet.Duration(3 * failoverIn) })
	s := &crashScene{Fleet: f, t: t}
	l := &ledger{written: map[string]bool{}}
	for round := range 3 {
		s.ready()
		master := s.old
		enough := l.confirmed() + 50
		stop := l.start(t, f, master, fmt.Sprint(round))
		waittest.For(t, failoverIn, "confirmed writes", func() bool { return l.confirmed() >= enough })
		units := f.Units(master)
		was, err := units.Status(t.Context(), redisID)
		if err != nil {
			t.Fatal(err)
		}
		signal(t, f, master, fleet.KindRedis, syscall.SIGTERM)
		waittest.For(t, failoverIn, "it has ended", func() bool {
			now, err := units.Status(t.Context(), redisID)
			return err == nil && now.PID != was.PID
		})
		stop()
		now := index(t, f.WaitFor(failoverIn, "another master", func(a fleet.Assessment) bool {
			return a.Master != nil && a.Master.Node != fmt.Sprintf("n%d", master)
		}).Master.Node)
		l.check(t, f.client(t, now))
	}
}

// hurried is an agent network that records the recipients of GETACK.
type hurried struct {
	observe.Machine
	asked sync.Map
}

func (*hurried) Listen(ctx context.Context, network, addr string) (net.Listener, error) {
	return (&net.ListenConfig{}).Listen(ctx, network, addr)
}

func (h *hurried) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := h.Machine.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return tapped{conn, func(sent []byte) {
		if bytes.Contains(sent, []byte("GETACK")) {
			h.asked.Store(addr, true)
		}
	}}, nil
}

type tapped struct {
	net.Conn
	sees func(sent []byte)
}

func (c tapped) Write(p []byte) (int, error) {
	c.sees(p)
	return c.Conn.Write(p)
}

// TestShutdownHurriesReplicas checks that a stopping master's agent prompts the replicas to
// acknowledge, which they otherwise do once a second. The time saved varies, so the test instead
// freezes one replica to keep the master waiting, and expects a GETACK to the other.
func TestShutdownHurriesReplicas(t *testing.T) {
	t.Parallel()
	_, addr := StandIn(t)
	f := New(t, &nets, addr)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, func(g *fleet.GroupSpec) { g.Prefer = "n1" })})
	f.StartCoordinator(1, nil)
	wire := &hurried{}
	f.StartAgent(1, func(o *agent.Options) { o.Outside.Network = wire })
	f.StartAgent(2, nil)
	f.StartAgent(3, nil)
	f.WaitServing(servingIn)
	asked := func() bool {
		_, ok := wire.asked.Load(net.JoinHostPort(f.Host(2), strconv.Itoa(redisPort)))
		return ok
	}
	if asked() {
		t.Fatal("n2 was hurried before the master was to end")
	}
	signal(t, f, 3, fleet.KindRedis, syscall.SIGSTOP)
	defer signal(t, f, 3, fleet.KindRedis, syscall.SIGCONT)
	if err := f.client(t, 1).Set(t.Context(), "n3", "lacks it", 0).Err(); err != nil {
		t.Fatal(err)
	}
	signal(t, f, 1, fleet.KindRedis, syscall.SIGTERM)
	waittest.For(t, failoverIn, "n2 is asked to acknowledge", asked)
}

// TestShutdownThatFails checks that no write is lost when a master fails to save on SHUTDOWN and
// keeps running, even if it has been replaced.
func TestShutdownThatFails(t *testing.T) {
	t.Parallel()
	f := bring(t, 3, nil)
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
			waittest.For(t, failoverIn, "nothing keeps the old master from serving again", func() bool {
				return !strings.Contains(read(t, memoryFile(f, master)), "gave_up")
			})
			return
		}
	}
	t.Error("each time it went on as the master")
}
