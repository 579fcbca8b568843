//go:build long

package site

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/engine/enginetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/site"
)

var (
	nets fleettest.Nets
	// program is the path of the redfleet binary.
	program string
)

const (
	password = "the-same-at-both-sites-0123456789"
	patience = time.Minute
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "redfleet-program-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "redfleet")
	if err := prebuilt.Install(program); err != nil {
		panic(err)
	}
	m.Run()
}

// place is one site: a fleet with its own Consul.
type place struct {
	*fleettest.Fleet
	t           *testing.T
	name        string
	nodes       int
	hook        effect.Hook
	coordinator *fleettest.Daemon
	agents      map[int]*fleettest.Daemon
}

// pair is two sites and the only link between them.
type pair struct {
	t          *testing.T
	home, away *place
	way        *way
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
	p := &pair{t: t, way: &way{}, syncs: map[string]int64{}}
	t.Cleanup(p.way.close)
	for i, at := range []**place{&p.home, &p.away} {
		_, consul := fleettest.StandIn(t)
		s := &place{Fleet: fleettest.New(t, &nets, consul), t: t, name: []string{"home", "away"}[i], nodes: nodes, hook: hook, agents: map[int]*fleettest.Daemon{}}
		s.coordinator, *at = s.StartCoordinator(1, nil), s
		for _, n := range s.all() {
			p.way.lead(t, s.outside(n), s.addr(n).String())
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
	return p
}

func (s *place) all() []int { return []int{1, 2, 3}[:s.nodes] }

func (s *place) addr(n int) fleet.Addr { return fleet.Addr{Host: s.Host(n), Port: 6379} }

// outside returns the address at which the other site reaches node n.
func (s *place) outside(n int) string { return s.Host(n) + ":16379" }

func (s *place) write(keys string, other *place, standby bool) {
	var nodes, servers []string
	for _, n := range s.all() {
		nodes, servers = append(nodes, fmt.Sprintf(`"n%d"`, n)), append(servers, fmt.Sprintf("%q", other.outside(n)))
	}
	s.file("password", password)
	s.file("spec.toml", fmt.Sprintf("[fleet]\nname = %q\n[[group]]\nname = \"main\"\nengine = %q\nnodes = [%s]\npassword = { file = %q }\n%s\n[group.site]\nservers = [%s]\nstandby = %t\n",
		s.Name, enginetest.Installed(s.t).Name, strings.Join(nodes, ", "), filepath.Join(s.Dir, "password"), keys, strings.Join(servers, ", "), standby))
}

func (s *place) file(name, text string) string {
	path := filepath.Join(s.Dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *place) apply() {
	s.t.Helper()
	s.run("apply", filepath.Join(s.Dir, "spec.toml"), "--yes", "--wait", "--timeout", "1m")
}

func (s *place) start(nodes ...int) {
	for _, n := range nodes {
		s.agents[n] = s.StartAgent(n, func(o *agent.Options) { o.Hook = s.hook })
	}
}

func (s *place) stopAgents(nodes ...int) {
	for _, n := range nodes {
		_ = s.agents[n].Stop()
	}
}

// kill stops all processes on the nodes, like a power loss.
func (s *place) kill(nodes ...int) {
	s.stopAgents(nodes...)
	for _, id := range []fleet.InstanceID{"sentinel-main-26379", "redis-main-6379"} {
		for _, n := range nodes {
			if err := s.Units(n).Kill(s.t.Context(), id); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// try runs a command, and logs it with its output if REDFLEET_SITE_SHOW is set.
func (s *place) try(args ...string) (out, said string, err error) {
	cmd := exec.CommandContext(s.t.Context(), program, append(args, "--fleet", s.Name, "--consul", s.Consul)...)
	cmd.Env = append(os.Environ(), "REDFLEET_KEY_FILE="+s.KeyFile(), "HOME="+s.Dir, "XDG_CACHE_HOME="+s.Dir)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	b, err := cmd.Output()
	if os.Getenv("REDFLEET_SITE_SHOW") != "" {
		s.t.Logf("%s$ redfleet %s\n%s%s", s.name, strings.Join(args, " "), &stderr, b)
	}
	return string(b), stderr.String(), err
}

// run runs a command that must succeed.
func (s *place) run(args ...string) string {
	s.t.Helper()
	out, said, err := s.try(args...)
	if err != nil {
		status, _, _ := s.try("site", "status", "main")
		s.t.Fatalf("%s: redfleet %s: %v\n%s%s%s", s.name, strings.Join(args, " "), err, out, said, status)
	}
	return out
}

// says runs a command and checks its outcome and that its output contains words.
func (s *place) says(succeeds bool, words string, args ...string) {
	s.t.Helper()
	if out, said, err := s.try(args...); (err == nil) != succeeds || !strings.Contains(strings.Join(strings.Fields(out+said), " "), words) {
		s.t.Errorf("%s: redfleet %s does not say %q: %v\n%s%s", s.name, strings.Join(args, " "), words, err, out, said)
	}
}

// switched is the output of promote and demote.
type switched struct {
	Promote site.Promotion
	Demote  site.Demotion
}

func (s *place) switches(verb string, flags ...string) (d switched) {
	s.t.Helper()
	if err := json.Unmarshal([]byte(s.run(append([]string{"site", verb, "main", "--yes", "-o", "json", "--timeout", "1m"}, flags...)...)), &d); err != nil {
		s.t.Fatal(err)
	}
	return d
}

// is waits until the site is in state and, if active or standby, passes all checks.
func (s *place) is(state fleet.SiteState) fleet.Assessment {
	s.t.Helper()
	return s.WaitFor(patience, s.name+" is "+string(state), func(a fleet.Assessment) bool {
		whole := !slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return !c.OK })
		want := map[fleet.SiteState]fleet.GroupState{fleet.SiteActive: fleet.GroupServing, fleet.SiteStandby: fleet.GroupStandby}[state]
		return a.Site != nil && a.Site.State == state && (want == "" || a.State == want && whole)
	})
}

func (s *place) ask(n int) site.Server {
	c := redis.Dial(s.addr(n), password)
	defer c.Close()
	return c.Site(context.Background(), "main")
}

// master returns the master's node number, or 0.
func (s *place) master() int {
	return slices.IndexFunc(s.all(), func(n int) bool { return s.ask(n).Master }) + 1
}

func (p *pair) until(what string, ok func() bool) {
	p.t.Helper()
	for end := time.Now().Add(patience); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			p.t.Fatalf("%s: not within %s\n%s", what, patience, p.away.run("site", "status", "main"))
		}
	}
}

// inStep waits until the given nodes of standby catch up with the master of active.
func (p *pair) inStep(active, standby *place, nodes ...int) {
	p.t.Helper()
	p.until("a master at "+active.name, func() bool { return active.master() > 0 })
	has := active.ask(active.master())
	for _, n := range nodes {
		p.until(fmt.Sprintf("n%d at %s is in step", n, standby.name), func() bool { return standby.ask(n).Continues(has.SiteData) })
	}
}

// fullSyncs counts the full syncs that a site has served since the last call.
func (p *pair) fullSyncs(s *place) (sum int64) {
	for _, n := range s.all() {
		c := redis.Dial(s.addr(n), password)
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
func (p *pair) step(name string, lost, announced int, most int64, more string) {
	p.t.Helper()
	syncs := p.fullSyncs(p.home) + p.fullSyncs(p.away)
	p.t.Logf("site step=%s lost=%d announced=%d full_syncs=%d %s", name, lost, announced, syncs, more)
	if lost != announced || syncs > most {
		p.t.Errorf("%s: want lost=%d, and %d full syncs at most", name, announced, most)
	}
}
