//go:build integration || long

package sentinels

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

func TestCloseSentinels(t *testing.T) {
	t.Parallel()
	closeSentinels(t, "own_users = true")
}

// closeSentinels removes open from a serving group with the given settings, while a node is off and the coordinator
// restarts.
func closeSentinels(t *testing.T, settings string, engines ...string) {
	r := rig{fleettest.NewRig(t), t}
	coordinator := r.StartCoordinator(1, nil)
	r.StartAgents(nodes, engines...)
	spec := func(open bool) string {
		return r.WriteSpec(`[[group]]
name = "main"
nodes = ["n1", "n2", "n3"]
prefer = "n1"
%s
sentinel = { down_after = "30s", open = %t }`, settings, open)
	}
	r.Run("apply", spec(true), "--yes", "--wait")
	password, application := r.Password(), proxytest.Connect(t, r.startProxy().String())
	application.Want("AUTH "+password, "+OK")
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(r.Net + "99")}}
	client, err := dialer.DialContext(t.Context(), "tcp", r.sentinel(2).String())
	errtest.Must(t, err)
	defer client.Close()

	if out := r.Try("plan", spec(false)); !out.Contains("connected now: "+r.Net+"99") ||
		strings.Count(out.String(), r.Net) != 1 || out.Contains("cannot list") {
		t.Errorf("the warning must name only the application:\n%s", out)
	}
	r.Fails("reject clients that send no password", "apply", spec(false))

	r.PowerOff(3)
	r.Run("apply", spec(false), "--yes")
	r.WaitState("the change waits for n3", func(state fleet.State) bool {
		open := operation.Open(state)
		return len(open) == 1 && strings.Contains(open[0].Waits, "waiting for n3")
	})
	if reply := r.send(r.sentinel(1), "", "PING"); reply != "PONG" {
		t.Errorf("a sentinel replies %q before all of them have the password", reply)
	}
	errtest.Must(t, coordinator.Stop())
	r.Agents[3] = r.StartAgent(3, nil)
	r.StartCoordinator(2, nil)
	waittest.For(t, waitLimit, "the change is done", func() bool {
		application.Want("SET n 1", "+OK")
		return len(operation.Open(r.State())) == 0
	})
	r.wantPing("", "NOAUTH")
	r.wantPing(password, "PONG")
	r.Run("plan", spec(false), "--detailed-exitcode")
	r.Fails("sentinel.open", "apply", spec(true), "--yes")

	r.reconnect(password)
	r.Run("failover", "main", "--to", "n2", "--yes")
	application.Want("INCR n", ":2")

	for node := 1; node <= nodes; node++ { // systemd can start a sentinel from its file, without the agent
		dir := filepath.Join(r.AgentConfig(node).DataDir, "sentinel-main-26379")
		if strings.Contains(fleettest.ReadFile(t, filepath.Join(dir, "sentinel.conf")), "nopass") {
			t.Errorf("the file of the sentinel on n%d would reopen it", node)
		}
		if strings.Contains(fleettest.ReadFile(t, filepath.Join(dir, "sentinel.log")), password) {
			t.Errorf("the sentinel on n%d has logged the password", node)
		}
	}
	r.PowerOff(3)
	r.Agents[3] = r.StartAgent(3, nil)
	waittest.For(t, waitLimit, "n3 is back", func() bool { return r.send(r.sentinel(3), password, "PING") == "PONG" })
	r.wantPing("", "NOAUTH")
	r.WaitServing(waitLimit)
}
