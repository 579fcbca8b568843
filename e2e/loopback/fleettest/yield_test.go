//go:build integration || long

package fleettest

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestYieldWaits checks that the pre-stop hook returns immediately for a replica, a dead server and
// a master without replicas, and otherwise waits until its timeout.
func TestYieldWaits(t *testing.T) {
	t.Parallel()
	f := bring(t, 3, nil)
	master := index(t, f.WaitServing(servingIn).Master.Node)
	f.stopDaemons(3) // prevent switchovers and restarts
	agent, err := net.Listen("tcp", f.AgentConfig(master).HTTP)
	if err != nil {
		t.Fatal(err)
	}
	defer agent.Close()
	yields := func(i int, wait time.Duration) (string, error) {
		return boot.Yield(t.Context(), boot.Options{Config: f.AgentConfig(i), Instance: redisID, Wait: wait})
	}
	ids, err := boot.Servers(f.AgentConfig(master))
	if err != nil || len(ids) != 1 || ids[0] != redisID {
		t.Errorf("%v, %v", ids, err)
	}
	replica := others(master)[0]
	if said, err := yields(replica, time.Minute); err != nil || said != "it follows "+addrOf(f, master).String() {
		t.Errorf("a replica: %q, %v", said, err)
	}
	if _, err := yields(master, 200*time.Millisecond); !errors.Is(err, boot.ErrNotYielded) || !strings.Contains(err.Error(), "after 200ms") {
		t.Errorf("the master: %v", err)
	}
	_ = agent.Close()
	if _, err := yields(master, time.Minute); !errors.Is(err, boot.ErrNotYielded) || !strings.Contains(err.Error(), "no agent runs here") {
		t.Errorf("without an agent: %v", err)
	}
	for _, i := range others(master) {
		signal(t, f, i, fleet.KindRedis, syscall.SIGKILL)
	}
	waittest.For(t, failoverIn, "nobody follows the master", func() bool {
		_, err := yields(master, time.Minute)
		return errors.Is(err, boot.ErrNotYielded) && strings.Contains(err.Error(), "no replica follows it")
	})
	signal(t, f, master, fleet.KindRedis, syscall.SIGKILL)
	waittest.For(t, failoverIn, "it has ended", func() bool {
		said, err := yields(master, time.Minute)
		return err == nil && strings.Contains(said, "ended already")
	})
}
