//go:build long

package alerts

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// group is a spec entry with default Sentinel and cluster timeouts.
type group struct {
	name     string
	topology fleet.Topology
	// nodes lists the initial master first.
	nodes []int
	port  int
	more  string
}

func (g *group) toml() string {
	text := fmt.Sprintf("[[group]]\nname = %q\ntopology = %q\nport = %d\nnodes = [\"%s\"]\n%s\n", g.name, g.topology, g.port, strings.Join(names(g.nodes), `", "`),
		fleettest.FastUnlessSet(g.more))
	if g.topology == fleet.Sentinel {
		text += fmt.Sprintf("sentinel = { port = %d }\n", 20000+g.port)
	}
	return text
}

func name(node int) string { return fmt.Sprint("n", node) }

func names(nodes []int) (out []string) {
	for _, node := range nodes {
		out = append(out, name(node))
	}
	return out
}

// site is a fleet of redfleet processes with a real Consul and Prometheus.
type site struct {
	*fleettest.Rig
	*watcher
	receiver *receiver
	nodes    []int
	// agents and coordinators reach Consul through separate proxies.
	agents, coordinators *consulProxy

	// changes serializes the commands that change the fleet, and guards groups, which mirrors the spec.
	changes sync.Mutex
	groups  []*group

	mu      sync.Mutex
	daemons map[string]*fleettest.Process
}

// newSite starts a fleet and its Prometheus.
func newSite(t *testing.T, nets *fleettest.Nets, score *score, groups []*group) *site {
	t.Helper()
	s := prepareSite(t, nets, groups)
	s.start(t)
	// Start Prometheus late: Consul really is unresponsive while 300 servers start on two cores.
	// The planned stage covers group creation.
	s.watcher = watch(t, s, score)
	s.awaitResult(t, fmt.Sprintf(`count(redfleet_group_state{state="serving"} == 1 and on (coordinator) redfleet:newest) == %d`, len(groups)))
	s.awaitResult(t, fmt.Sprintf(`count(up{job="redfleet-agent"} == 1) == %d`, len(s.nodes)))
	return s
}

// prepareSite starts only Consul and the receiver.
func prepareSite(t *testing.T, nets *fleettest.Nets, groups []*group) *site {
	t.Helper()
	consul := consultest.StartReal(t, "limits { http_max_conns_per_client = 2000 }")
	s := &site{receiver: newReceiver(t), Rig: fleettest.RigOf(fleettest.New(t, nets, consul)), groups: groups,
		daemons: map[string]*fleettest.Process{}, agents: newConsulProxy(t, consul), coordinators: newConsulProxy(t, consul), nodes: []int{spare}}
	for i, g := range groups {
		g.port, s.nodes = 7000+10*i, append(s.nodes, g.nodes...)
	}
	slices.Sort(s.nodes)
	s.nodes = slices.Compact(s.nodes)
	waittest.NoError(t, time.Minute, func() error {
		_, err := s.World(t.Context())
		return err
	})
	return s
}

// start starts the daemons and creates the groups.
func (s *site) start(t *testing.T) {
	t.Helper()
	s.startCoordinators(t)
	for _, node := range s.nodes {
		s.startAgent(t, node)
	}
	flags := []string{"--allow-open-consul"}
	for _, g := range s.groups {
		if g.topology != fleet.Cluster {
			flags = append(flags, "--initial-master", g.name+"="+name(g.nodes[0]))
		}
	}
	s.apply(t, func() {}, flags...)
	for _, g := range s.groups {
		s.waitIdle(t, g)
	}
}

func (s *site) stopDaemon(daemon string, signal syscall.Signal) {
	s.mu.Lock()
	p := s.daemons[daemon]
	s.mu.Unlock()
	p.Stop(signal)
}

func (s *site) startDaemon(t *testing.T, command, daemon string, through *consulProxy, settings string) {
	t.Helper()
	p := s.Spawn(command, daemon, fmt.Sprintf("%s\nconsul.address = %q", settings, through.Listener.Addr()))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.daemons[daemon] = p
}

func (s *site) startCoordinators(t *testing.T) {
	t.Helper()
	for i := 1; i <= 2; i++ {
		s.startDaemon(t, "coordinator", fmt.Sprint("c", i), s.coordinators,
			fmt.Sprintf("name = \"c%d\"\nkey_file = %q\nhttp = \"off\"\nmetrics = \"%s:6483\"\n%s", i, s.KeyFile(), s.Host(i), s.receiver.settings()))
	}
}

func (s *site) startAgent(t *testing.T, node int) {
	t.Helper()
	c := s.AgentConfig(node)
	s.startDaemon(t, "agent", c.Node, s.agents, fmt.Sprintf("node = %q\naddress = %q\nbind = [%[2]q]\nhttp = %q\nkey_file = %q\ndata_dir = %q\nstate_dir = %q\nsupervisor = %q",
		c.Node, c.Address, c.HTTP, c.KeyFile, c.DataDir, c.StateDir, c.Supervisor))
}

// startProxy runs proxy p<n> for one group, at an address that no node uses.
func (s *site) startProxy(t *testing.T, n int, g *group) {
	t.Helper()
	proxy := fmt.Sprint("p", n)
	s.startDaemon(t, "proxy", proxy, s.agents, fmt.Sprintf("name = %q\naddress = %q\ngroups = [%q]\nstate_dir = %q", proxy, s.proxyHost(n), g.name, filepath.Join(s.Dir, proxy)))
}

func (s *site) proxyHost(n int) string { return s.Host(100 + n) }

// shell runs line in bash, as if an operator had pasted it.
func (s *site) shell(ctx context.Context, line string, env ...string) fleettest.Result {
	cmd := exec.CommandContext(ctx, "bash", "-c", line)
	cmd.Dir, cmd.Env = s.Dir, slices.Concat(os.Environ(), env, []string{"PATH=" + filepath.Dir(s.Binary) + ":" + os.Getenv("PATH"), "TMPDIR=" + s.Dir,
		"CONSUL_HTTP_ADDR=" + s.Consul, "REDFLEET_KEY_FILE=" + s.KeyFile()})
	return fleettest.Exec(cmd)
}

// submit runs a line that changes the fleet and must succeed. The caller holds s.changes, because concurrent
// changes conflict. A node removal is also refused while another operation has not started.
func (s *site) submit(t *testing.T, line string, env ...string) {
	t.Helper()
	if strings.Contains(line, "node remove") {
		s.waitState(t, func(state fleet.State) (bool, string) {
			err := spec.Queued(state)
			return err == nil, fmt.Sprint(err)
		})
	}
	s.shell(t.Context(), line, env...).Must(t)
}

func (s *site) commandLine(words ...string) string {
	return "redfleet " + strings.Join(words, " ") + " --fleet " + s.Name
}

// run runs a redfleet command that changes the fleet and must succeed.
func (s *site) run(t *testing.T, words ...string) {
	t.Helper()
	s.changes.Lock()
	defer s.changes.Unlock()
	s.submit(t, s.commandLine(words...))
}

// change runs a command that writes the spec. edit makes the same change to s.groups.
func (s *site) change(t *testing.T, edit func(), words ...string) {
	t.Helper()
	s.changes.Lock()
	defer s.changes.Unlock()
	edit()
	text := ""
	for _, g := range s.groups {
		text += g.toml()
	}
	s.WriteSpec("%s", text)
	s.submit(t, s.commandLine(append(words, "--yes")...))
}

func (s *site) apply(t *testing.T, edit func(), flags ...string) {
	t.Helper()
	s.change(t, edit, append([]string{"apply", "spec.toml"}, flags...)...)
}

// waitState polls the records until holds returns true.
func (s *site) waitState(t *testing.T, holds func(fleet.State) (bool, string)) {
	t.Helper()
	waittest.NoError(t, 5*time.Minute, func() error {
		state, err := s.World(t.Context())
		if err != nil {
			return err
		}
		ok, why := holds(state)
		if !ok {
			time.Sleep(time.Second) // many subtests read all records concurrently
		}
		return fleettest.Expect(ok, "%s", why)
	})
}

// waitIdle waits until a group is verified, and has no operation.
func (s *site) waitIdle(t *testing.T, g *group) {
	t.Helper()
	s.waitState(t, func(state fleet.State) (bool, string) {
		for _, op := range state.Operations {
			if op.Phase != fleet.OperationDone && slices.Contains(op.Groups, g.name) {
				return false, fmt.Sprintf("%s of %s waits for %s", op.Kind, g.name, op.Waits)
			}
		}
		a := assess.Group(state, g.name)
		return a.State == fleet.GroupServing && assess.Verified(a), g.name + ": " + a.Reason
	})
}

// consulProxy is a proxy between the daemons and Consul.
type consulProxy struct {
	*httptest.Server
	// blocked blocks all requests, and noSessions only session requests.
	blocked, noSessions atomic.Bool
}

func newConsulProxy(t *testing.T, consul string) *consulProxy {
	g, pass := &consulProxy{}, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: consul})
	transport := &http.Transport{MaxIdleConnsPerHost: 200}
	pass.Transport, pass.ErrorLog = transport, log.New(io.Discard, "", 0)
	g.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case g.blocked.Load():
			panic(http.ErrAbortHandler)
		case g.noSessions.Load() && strings.HasPrefix(r.URL.Path, "/v1/session/"):
			http.Error(w, "Permission denied", http.StatusForbidden)
		default:
			pass.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() { g.CloseClientConnections(); g.Close(); transport.CloseIdleConnections() })
	return g
}
