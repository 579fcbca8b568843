//go:build long

package alerts

import (
	"context"
	"errors"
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

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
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
	text := fmt.Sprintf("[[group]]\nname = %q\ntopology = %q\nport = %d\nnodes = [\"%s\"]\n%s\n", g.name, g.topology, g.port, strings.Join(names(g.nodes), `", "`), g.more)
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
	*fleettest.Fleet
	*watcher
	program string
	nodes   []int
	// agents and coordinators reach Consul through separate gates.
	agents, coordinators *gate

	// spec guards writes to the fleet's spec and to groups, which mirrors it.
	spec   sync.Mutex
	groups []*group

	mu      sync.Mutex
	daemons map[string]*exec.Cmd
}

func newSite(t *testing.T, nets *fleettest.Nets, program string, score *score, groups []*group) *site {
	t.Helper()
	consul := consultest.StartReal(t, "limits { http_max_conns_per_client = 2000 }")
	s := &site{Fleet: fleettest.New(t, nets, consul), program: program, groups: groups, daemons: map[string]*exec.Cmd{},
		agents: newGate(t, consul), coordinators: newGate(t, consul), nodes: []int{spare}}
	t.Cleanup(func() {
		for daemon := range s.daemons {
			s.end(daemon, syscall.SIGKILL)
		}
		if t.Failed() {
			t.Logf("the coordinators' logs end with:\n%s\n%s", s.tail("c1"), s.tail("c2"))
		}
	})
	var firstMasters []string
	for i, g := range groups {
		if g.port, s.nodes = 7000+10*i, append(s.nodes, g.nodes...); g.topology != fleet.Cluster {
			firstMasters = append(firstMasters, "--initial-master", g.name+"="+name(g.nodes[0]))
		}
	}
	slices.Sort(s.nodes)
	s.nodes = slices.Compact(s.nodes)
	consultest.Eventually(t, time.Minute, func() (bool, string) {
		_, err := s.World(t.Context())
		return err == nil, fmt.Sprint(err)
	})
	s.startCoordinators(t)
	for _, node := range s.nodes {
		s.startAgent(t, node)
	}
	s.apply(t, func() {}, firstMasters...)
	for _, g := range groups {
		s.settled(t, g)
	}
	// Start Prometheus late: Consul really is unresponsive while 300 servers start on two cores.
	// The planned stage covers group creation.
	s.watcher = watch(t, s, score)
	s.sees(t, fmt.Sprintf(`count(redfleet_group_state{state="serving"} == 1 and on (coordinator) redfleet:newest) == %d`, len(groups)))
	s.sees(t, fmt.Sprintf(`count(up{job="redfleet-agent"} == 1) == %d`, len(s.nodes)))
	return s
}

func (s *site) write(t *testing.T, file, text string) string {
	t.Helper()
	path := filepath.Join(s.Dir, file)
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func (s *site) start(t *testing.T, daemon string, argv ...string) {
	t.Helper()
	out, err := os.OpenFile(filepath.Join(s.Dir, daemon+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	// The kernel divides CPU time by session and each server has its own, so daemons sharing one
	// would starve.
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = out, out, &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.daemons[daemon] = cmd
}

func (s *site) end(daemon string, signal syscall.Signal) {
	s.mu.Lock()
	cmd := s.daemons[daemon]
	delete(s.daemons, daemon)
	s.mu.Unlock()
	if cmd != nil {
		_ = cmd.Process.Signal(signal)
		_ = cmd.Wait()
	}
}

func (s *site) tail(daemon string) string {
	text, _ := os.ReadFile(filepath.Join(s.Dir, daemon+".log"))
	return string(text[max(0, len(text)-2000):])
}

func (s *site) startDaemon(t *testing.T, verb, daemon string, through *gate, settings string) {
	t.Helper()
	text := fmt.Sprintf("fleet = %q\n%s\n[consul]\naddress = %q\n", s.Name, settings, through.Listener.Addr())
	s.start(t, daemon, s.program, verb, "--config", s.write(t, daemon+".toml", text))
}

func (s *site) startCoordinators(t *testing.T) {
	t.Helper()
	for i := 1; i <= 2; i++ {
		s.startDaemon(t, "coordinator", fmt.Sprint("c", i), s.coordinators,
			fmt.Sprintf("name = \"c%d\"\nkey_file = %q\nhttp = \"off\"\nmetrics = \"%s:6483\"", i, s.KeyFile(), s.Host(i)))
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
func (s *site) shell(ctx context.Context, line string, env ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "bash", "-c", line)
	cmd.Dir, cmd.Env = s.Dir, slices.Concat(os.Environ(), env, []string{"PATH=" + filepath.Dir(s.program) + ":" + os.Getenv("PATH"), "TMPDIR=" + s.Dir,
		"CONSUL_HTTP_ADDR=" + s.Consul, "REDFLEET_KEY_FILE=" + s.KeyFile()})
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// insist runs a line that must succeed, retrying after a conflict (exit code 5).
func (s *site) insist(t *testing.T, line string, env ...string) string {
	t.Helper()
	for end := time.Now().Add(within); ; time.Sleep(time.Second) {
		out, err := s.shell(t.Context(), line, env...)
		if err == nil {
			return out
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 5 || time.Now().After(end) {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
}

// run runs a redfleet command that must succeed.
func (s *site) run(t *testing.T, words ...string) string {
	t.Helper()
	return s.insist(t, "redfleet "+strings.Join(words, " ")+" --fleet "+s.Name)
}

// change runs a command that writes the spec. edit makes the same change to s.groups.
func (s *site) change(t *testing.T, edit func(), words ...string) {
	t.Helper()
	s.spec.Lock()
	defer s.spec.Unlock()
	edit()
	text := fmt.Sprintf("[fleet]\nname = %q\n", s.Name)
	for _, g := range s.groups {
		text += g.toml()
	}
	s.write(t, "spec.toml", text)
	s.run(t, append(words, "--yes")...)
}

func (s *site) apply(t *testing.T, edit func(), flags ...string) {
	t.Helper()
	s.change(t, edit, append([]string{"apply", "spec.toml"}, flags...)...)
}

// until polls the records until holds returns true.
func (s *site) until(t *testing.T, holds func(fleet.World) (bool, string)) {
	t.Helper()
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(time.Second) {
		w, err := s.World(t.Context())
		ok, why := false, fmt.Sprint(err)
		if err == nil {
			ok, why = holds(w)
		}
		if ok {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("not within 5 minutes: %s", why)
		}
	}
}

// settled waits until a group is verified, and has no operation.
func (s *site) settled(t *testing.T, g *group) {
	t.Helper()
	s.until(t, func(w fleet.World) (bool, string) {
		for _, r := range w.Requests {
			if r.Phase != fleet.RequestDone && slices.Contains(r.Groups, g.name) {
				return false, fmt.Sprintf("%s of %s waits for %s", r.Kind, g.name, r.Waits)
			}
		}
		a := assess.Group(w, g.name)
		return a.State == fleet.GroupServing && assess.Verified(a), g.name + ": " + a.Reason
	})
}

// gate is a proxy between the daemons and Consul.
type gate struct {
	*httptest.Server
	// shut blocks all requests, and noSessions only session requests.
	shut, noSessions atomic.Bool
}

func newGate(t *testing.T, consul string) *gate {
	g, pass := &gate{}, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: consul})
	transport := &http.Transport{MaxIdleConnsPerHost: 200}
	pass.Transport, pass.ErrorLog = transport, log.New(io.Discard, "", 0)
	g.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case g.shut.Load():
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
