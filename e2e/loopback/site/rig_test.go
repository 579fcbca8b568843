//go:build long

package site

import (
	"context"
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	password  = "the-same-at-both-sites-0123456789"
	waitLimit = time.Minute
)

// location is one site: a fleet with its own Consul.
type location struct {
	*fleettest.Rig
	t           *testing.T
	name        string
	nodes       int
	hook        effect.Hook
	coordinator *fleettest.Daemon
	// keys, other and standby are from the last write. trust is the other site's issuer.
	keys    string
	other   *location
	standby bool
	trust   string
	// config is nil unless the group has TLS.
	config atomic.Pointer[tls.Config]
}

// pair is two sites and the only link between them.
type pair struct {
	t          *testing.T
	home, away *location
	link       *link
	// syncs holds the last seen full sync count by run ID.
	syncs map[string]int64
}

const (
	withSentinels = `sentinel = { down_after = "3s", failover_timeout = "5s" }`
	noSentinels   = `topology = "replication"`
)

// newPair starts two sites and waits until home serves. keys is TOML for both groups.
func newPair(t *testing.T, nodes int, keys string, hook effect.Hook) *pair {
	t.Helper()
	p := &pair{t: t, link: &link{}, syncs: map[string]int64{}}
	t.Cleanup(p.link.close)
	for i, at := range []**location{&p.home, &p.away} {
		s := &location{Rig: fleettest.NewRig(t), t: t, name: []string{"home", "away"}[i], nodes: nodes, hook: hook}
		s.coordinator, *at = s.StartCoordinator(1, nil), s
		for _, n := range s.all() {
			p.link.forward(t, s.externalAddr(n), s.addr(n).String())
		}
		s.start(s.all()...)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("the log of %s:\n%s", s.name, s.Log)
			}
		})
	}
	p.home.write(keys, p.away, false)
	p.away.write(keys, p.home, true)
	p.home.apply()
	if p.home.secure() {
		p.home.readIssuer()
		t.Cleanup(p.checkCapture)
	}
	return p
}

func (s *location) all() []int { return []int{1, 2, 3}[:s.nodes] }

func (s *location) addr(n int) fleet.Addr { return fleet.Addr{Host: s.Host(n), Port: 6379} }

// externalAddr returns the address at which the other site reaches node n.
func (s *location) externalAddr(n int) string { return s.Host(n) + ":16379" }

func (s *location) write(keys string, other *location, standby bool) {
	s.keys, s.other, s.standby = keys, other, standby
	s.spec()
}

// spec writes the site's spec and returns its path. It has no [group.site] if s.other is nil.
func (s *location) spec() string {
	var nodes, servers []string
	var section string
	for _, n := range s.all() {
		nodes = append(nodes, fmt.Sprintf(`"n%d"`, n))
		if s.other != nil {
			servers = append(servers, fmt.Sprintf("%q", s.other.externalAddr(n)))
			section = fmt.Sprintf("[group.site]\nservers = [%s]\nstandby = %t\n", strings.Join(servers, ", "), s.standby)
		}
	}
	if s.trust != "" {
		section += "trust = \"\"\"\n" + s.trust + "\n\"\"\"\n"
	}
	s.WriteFile(userFile, userPassword)
	return s.WriteSpec("[[group]]\nname = \"main\"\nengine = %q\nnodes = [%s]\npassword = { file = %q }\n%s\n%s",
		enginetest.Installed(s.t).Name, strings.Join(nodes, ", "), s.WriteFile("password", password), s.keys, section)
}

// apply applies the spec and waits for the checks. A new standby with TLS first exchanges issuers.
func (s *location) apply() {
	s.t.Helper()
	if s.secure() && s.standby && s.trust == "" {
		s.trustOther()
		s.readIssuer()
		s.other.trustOther()
	}
	s.Run("apply", filepath.Join(s.Dir, "spec.toml"), "--yes", "--wait", "--timeout", "1m")
}

func (s *location) start(nodes ...int) {
	for _, n := range nodes {
		s.Agents[n] = s.StartAgent(n, func(o *agent.Options) { o.Hook = s.hook })
	}
}

func (s *location) stopAgents(nodes ...int) {
	for _, n := range nodes {
		_ = s.Agents[n].Stop()
	}
}

// kill stops all processes on the nodes, like a power loss.
func (s *location) kill(nodes ...int) {
	s.stopAgents(nodes...)
	for _, id := range []fleet.InstanceID{"sentinel-main-26379", "redis-main-6379"} {
		for _, n := range nodes {
			fleettest.Must(s.t, s.Units(n).Kill(s.t.Context(), id))
		}
	}
}

// wantOutput runs a command that must succeed with text in its output.
func (s *location) wantOutput(text string, args ...string) {
	s.t.Helper()
	if r := s.Try(args...); r.Code != 0 || !r.Contains(text) {
		s.t.Errorf("%s: want success with %q, got %s", s.name, text, r)
	}
}

// switchOutput is the output of promote and demote.
type switchOutput struct {
	Promote site.Promotion
	Demote  site.Demotion
}

func (s *location) runSwitch(command string, flags ...string) (d switchOutput) {
	s.t.Helper()
	s.JSON(&d, append([]string{"site", command, "main", "--yes", "--timeout", "1m"}, flags...)...)
	return d
}

// waitSiteState waits until the site is in state and, if active or standby, passes all checks.
func (s *location) waitSiteState(state fleet.SiteState) fleet.Assessment {
	s.t.Helper()
	return s.WaitFor(waitLimit, s.name+" is "+string(state), func(a fleet.Assessment) bool {
		whole := !slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return !c.OK })
		want := map[fleet.SiteState]fleet.GroupState{fleet.SiteActive: fleet.GroupServing, fleet.SiteStandby: fleet.GroupStandby}[state]
		return a.Site != nil && a.Site.State == state && (want == "" || a.State == want && whole)
	})
}

func (s *location) send(n int) site.Server {
	c := s.server(n)
	defer c.Close()
	return c.Site(context.Background(), "main")
}

// master returns the master's node number, or 0.
func (s *location) master() int {
	return slices.IndexFunc(s.all(), func(n int) bool { return s.send(n).Master }) + 1
}

// awaitSync waits until the given nodes of standby catch up with the master of active.
func (p *pair) awaitSync(active, standby *location, nodes ...int) {
	p.t.Helper()
	waittest.For(p.t, waitLimit, "a master at "+active.name, func() bool { return active.master() > 0 })
	has := active.send(active.master())
	for _, n := range nodes {
		waittest.For(p.t, waitLimit, fmt.Sprintf("n%d at %s is in sync", n, standby.name), func() bool { return standby.send(n).Continues(has.SiteData) })
	}
}

// fullSyncs counts the full syncs that a site has served since the last call.
func (p *pair) fullSyncs(s *location) (sum int64) {
	for _, n := range s.all() {
		c := s.server(n)
		if info, err := c.Observe(p.t.Context()); err == nil {
			sum += info.FullSyncs - p.syncs[info.RunID]
			p.syncs[info.RunID] = info.FullSyncs
		}
		_ = c.Close()
	}
	return sum
}

// step logs a step's result. It fails the test if lost differs from announced or the full syncs
// exceed most.
func (p *pair) step(name string, lost, announced int, limit int64, more string) {
	p.t.Helper()
	syncs := p.fullSyncs(p.home) + p.fullSyncs(p.away)
	p.t.Logf("site step=%s lost=%d announced=%d full_syncs=%d %s", name, lost, announced, syncs, more)
	if lost != announced || syncs > limit {
		p.t.Errorf("%s: want lost=%d, and %d full syncs at most", name, announced, limit)
	}
}
