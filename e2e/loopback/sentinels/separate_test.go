//go:build integration || long

package sentinels

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	serverPassword   = "password-of-the-servers"
	sentinelPassword = "password-of-the-sentinels"
)

// TestSeparateSentinelPassword adopts a group whose sentinels have a separate password. That password must keep
// working through the move, a rotation and the loss of a disk.
func TestSeparateSentinelPassword(t *testing.T) {
	t.Parallel()
	r, origins := rig{fleettest.NewRig(t), t}, map[int]*origin{}
	r.StartCoordinator(1, nil)
	for node := 1; node <= nodes; node++ {
		origins[node] = r.buildManually(node, serverPassword, sentinelPassword)
	}
	for node := 1; node <= nodes; node++ {
		waittest.For(t, waitLimit, "the sentinels know each other", func() bool {
			return strings.Contains(r.send(r.sentinel(node), sentinelPassword, "SENTINEL", "MASTER", "main"), "num-other-sentinels 2")
		})
		r.startAgent(node, origins[node], true)
	}
	adopt := []string{"adopt", "main", "--password-file", r.WriteFile("servers", serverPassword)}
	waittest.For(t, waitLimit, "only the sentinels' password is missing", func() bool {
		out := r.Try(append(adopt, "--dry-run")...)
		return out.Contains("a second --password-file") && r.Try("adopt", "main", "--dry-run").Code == 0
	})
	r.Run(append(adopt, "--password-file", r.WriteFile("sentinels", sentinelPassword), "--yes", "--wait")...)
	r.WaitServing(waitLimit)
	r.wantPing(sentinelPassword, "PONG")
	proxy := r.startProxy()

	move := func(node int, kind fleet.Kind, unit string) {
		t.Helper()
		errtest.Must(t, origins[node].processes.Stop(t.Context(), fleet.InstanceID(unit)))
		r.WaitState(fmt.Sprintf("%s on n%d has moved", unit, node), func(state fleet.State) bool {
			return state.Groups["main"].Adopted.Instance(fmt.Sprint("n", node), kind).From.Moved
		})
	}
	for node := 1; node <= nodes; node++ {
		errtest.Must(t, r.Agents[node].Stop())
		r.startAgent(node, origins[node], false)
	}
	move(2, fleet.KindSentinel, "redis-sentinel.service")
	move(2, fleet.KindRedis, "redis-server.service")
	r.reconnect(sentinelPassword) // moved and unmoved sentinels log in to each other
	r.Run("failover", "main", "--to", "n2", "--yes")
	for _, node := range []int{1, 3} {
		move(node, fleet.KindSentinel, "redis-sentinel.service")
		move(node, fleet.KindRedis, "redis-server.service")
	}
	r.WaitServing(waitLimit)
	r.wantPing(sentinelPassword, "PONG")
	if reply := r.send(proxy, serverPassword, "INCR", "n"); reply != "1" {
		t.Errorf("the proxy replies %q", reply)
	}

	r.PowerOff(3)
	errtest.Must(t, os.RemoveAll(r.AgentConfig(3).DataDir))
	errtest.Must(t, os.RemoveAll(r.AgentConfig(3).StateDir))
	r.startAgent(3, origins[3], false)
	waittest.For(t, waitLimit, "the new sentinel has the password", func() bool {
		return r.send(r.sentinel(3), sentinelPassword, "PING") == "PONG"
	})
	r.wantPing("", "NOAUTH")
	r.WaitServing(waitLimit)

	next := r.WriteFile("servers", "new-password-of-the-servers")
	r.Run("credentials", "rotate", "main", "--yes", "--wait", "--password-file", next)
	r.Run("credentials", "finish", "main", "--yes")
	for node := 1; node <= nodes; node++ {
		waittest.For(t, waitLimit, "the old password is gone", func() bool {
			return strings.Contains(r.send(r.sentinel(node), serverPassword, "PING"), "WRONGPASS")
		})
	}
	r.wantPing(sentinelPassword, "PONG")
	if reply := r.send(fleet.Addr{Host: r.Host(2), Port: 6379}, sentinelPassword, "PING"); !strings.Contains(reply, "WRONGPASS") {
		t.Errorf("a server replies %q to the sentinels' password", reply)
	}

	entries, err := r.Client.List(t.Context(), "redfleet/")
	errtest.Must(t, err)
	for _, e := range entries {
		if strings.Contains(string(e.Value), sentinelPassword) {
			t.Errorf("%s has the sentinels' password in plaintext", e.Key)
		}
	}
	if strings.Contains(r.Log.String(), sentinelPassword) {
		t.Error("a daemon has logged the sentinels' password")
	}
	for _, op := range r.State().Operations {
		if op.Kind == fleet.OperationAdopt && op.Rotation.Sealed != "" {
			t.Error("the finished adoption still has the encrypted password")
		}
	}
}
