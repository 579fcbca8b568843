//go:build integration

package manual

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	server   fleet.InstanceID = "redis-sessions-6379"
	sentinel fleet.InstanceID = "sentinel-sessions-26379"
)

// shop is the fleet of the manual's examples, with a shell that has the defaults of one of its nodes.
type shop struct {
	*fleettest.Rig
	*shell
	t *testing.T
}

// newShop prepares the fleet without starting it.
func newShop(t *testing.T, consulAddr string) *shop {
	f := fleettest.New(t, &fleettest.Nets{}, consulAddr)
	f.Name, f.Keys, f.ForgetGap = "shop", fleet.KeysOf("shop"), time.Second
	r := fleettest.RigOf(f)
	s := &shop{Rig: r, t: t, shell: &shell{t: t, dir: r.WorkDir, env: r.Env}}
	s.addToPath(r.Binary)
	t.Cleanup(s.checkFinished)
	return s
}

func (s *shop) addToPath(binary string) {
	s.run(fmt.Sprintf("mkdir -p bin; ln -s %s bin/%s; export PATH=$PWD/bin:$PATH", binary, strings.Split(filepath.Base(binary), "-")[0]))
}

// join starts a coordinator and the agents of n1 to n3.
func (s *shop) join() {
	s.StartCoordinator(1, nil)
	s.StartAgents(3)
}

// serve starts the group sessions with n1 as its master, and writes the key that checkData expects.
func (s *shop) serve() {
	s.join()
	s.writeSpec("n1 n2 n3", "")
	s.run("redfleet apply fleet.toml --initial-master n1 --allow-open-consul --wait")
	errtest.Must(s.t, s.connect(1).Set(s.t.Context(), "greeting", "hello"))
	s.checkData(1, 2, 3)
}

// writeSpec writes fleet.toml. The group's down_after is long, so that a stall on a busy host causes no failover.
func (s *shop) writeSpec(nodes, extra string) {
	s.WriteFile("fleet.toml", fmt.Sprintf(`[fleet]
name = "shop"
[[group]]
name = "sessions"
nodes = ["%s"]
sentinel = { down_after = "30s", failover_timeout = "5s" }
%s
`, strings.ReplaceAll(nodes, " ", `", "`), extra))
}

func (s *shop) connect(node int) *redis.Server {
	c := redis.DialTimeout(fleet.Addr{Host: s.Host(node), Port: 6379}, s.PasswordOf("sessions"), 30*time.Second)
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// checkData waits until these nodes have the key that serve wrote.
func (s *shop) checkData(nodes ...int) {
	s.t.Helper()
	for _, node := range nodes {
		c := s.connect(node)
		waittest.NoError(s.t, limit, func() error {
			value, _, err := c.Get(s.t.Context(), "greeting")
			return fleettest.Expect(value == "hello", "n%d returns %q, %v", node, value, err)
		})
	}
}

// lose stops everything on a node, and expires its Consul session instead of waiting minutes for that.
func (s *shop) lose(node int) {
	ctx := s.t.Context()
	errtest.Must(s.t, s.Agents[node].Stop())
	for _, id := range []fleet.InstanceID{sentinel, server} {
		errtest.Must(s.t, s.Units(node).Kill(ctx, id))
	}
	report, _, err := s.Client.Get(ctx, s.Keys.Report(fmt.Sprintf("n%d", node)))
	errtest.Must(s.t, err)
	if report.Session != "" {
		errtest.Must(s.t, s.Client.DestroySession(ctx, report.Session))
	}
}

// waitOutput waits until a redfleet command prints text.
func (s *shop) waitOutput(text string, args ...string) {
	s.t.Helper()
	waittest.NoError(s.t, limit, func() error {
		result := s.Try(args...)
		return fleettest.Expect(result.Contains(text), "want %q from %s", text, result)
	})
}

// checkPassword fails unless the group has this password.
func (s *shop) checkPassword(want string) {
	s.t.Helper()
	if s.PasswordOf("sessions") != want {
		s.t.Error("the group's password has changed")
	}
}
