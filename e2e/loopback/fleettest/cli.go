package fleettest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/child"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy"
)

// Full reports whether tests should run at full size.
func Full() bool { return os.Getenv("REDFLEET_FULL") != "" }

// Expect returns the formatted error unless ok is true. It suits the checks of package waittest.
func Expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// ReadFile returns the contents of a file that must exist.
func ReadFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	errtest.Must(t, err)
	return string(text)
}

// Result describes a finished command. Code is -1 if the command was killed or did not start.
type Result struct {
	Command, Stdout, Stderr string
	Code                    int
}

// Exec runs cmd and captures its output.
func Exec(cmd *exec.Cmd) Result {
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState.ExitCode() < 0 {
		fmt.Fprintln(&stderr, err)
	}
	return Result{cmd.String(), stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

func (r Result) String() string {
	return fmt.Sprintf("%s: exit code %d\n%s%s", r.Command, r.Code, r.Stdout, r.Stderr)
}

// Contains reports whether either stream contains text, ignoring line wrapping.
func (r Result) Contains(text string) bool {
	return strings.Contains(strings.Join(strings.Fields(r.Stdout+r.Stderr), " "), text)
}

// Must fails the test unless the command succeeded, and returns its trimmed standard output.
func (r Result) Must(t *testing.T) string {
	t.Helper()
	if r.Code != 0 {
		t.Fatal(r)
	}
	return strings.TrimSpace(r.Stdout)
}

// Output runs a command that must succeed and returns its trimmed standard output.
func Output(t *testing.T, name string, args ...string) string {
	t.Helper()
	return Exec(exec.CommandContext(t.Context(), name, args...)).Must(t)
}

// CLI runs the redfleet binary in WorkDir, with Env added to the environment.
type CLI struct {
	t               *testing.T
	Binary, WorkDir string
	Env             []string
}

func newCLI(t *testing.T) *CLI {
	errtest.Must(t, os.Unsetenv("REDFLEET_S3_ROLE")) // a command that inherits it would contact a real metadata service
	c := &CLI{t: t, Binary: filepath.Join(t.TempDir(), "redfleet"), Env: []string{"REDFLEET_API=", "CONSUL_HTTP_TOKEN="}}
	errtest.Must(t, prebuilt.Install(c.Binary))
	return c
}

// Command returns an unstarted command that is killed when ctx is done.
func (c *CLI) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.Binary, args...)
	cmd.Dir, cmd.Env = c.WorkDir, append(os.Environ(), c.Env...)
	return cmd
}

// Try runs a command that may fail. It logs the result if REDFLEET_SHOW is set.
func (c *CLI) Try(args ...string) Result {
	r := Exec(c.Command(c.t.Context(), args...))
	if os.Getenv("REDFLEET_SHOW") != "" {
		c.t.Log(r)
	}
	return r
}

// Run runs a command that must succeed and returns its trimmed standard output.
func (c *CLI) Run(args ...string) string {
	c.t.Helper()
	return c.Try(args...).Must(c.t)
}

// JSON runs a command with -o json and decodes its output.
func (c *CLI) JSON(into any, args ...string) {
	c.t.Helper()
	errtest.Must(c.t, json.Unmarshal([]byte(c.Run(append(args, "-o", "json")...)), into))
}

// Fails runs a command that must fail with text in its output.
func (c *CLI) Fails(text string, args ...string) {
	c.t.Helper()
	if r := c.Try(args...); r.Code <= 0 || !r.Contains(text) {
		c.t.Fatalf("want a failure with %q, got %s", text, r)
	}
}

// WriteFile writes a file in WorkDir and returns its path.
func (c *CLI) WriteFile(name, text string) string {
	c.t.Helper()
	return redistest.Write(c.t, c.WorkDir, name, []byte(text))
}

// AppendFile adds lines to a file in WorkDir and returns its path.
func (c *CLI) AppendFile(name, text string) string {
	c.t.Helper()
	return c.WriteFile(name, ReadFile(c.t, filepath.Join(c.WorkDir, name))+"\n"+text+"\n")
}

func (c *CLI) logStatusIfFailed() {
	if c.t.Failed() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		c.t.Log(Exec(c.Command(ctx, "status")), Exec(c.Command(ctx, "operations")))
	}
}

// StartLab runs `redfleet lab` on a network from Nets until the test ends. It returns a CLI in the
// lab's directory, and the URL of the web UI.
func StartLab(t *testing.T, network string, flags ...string) (*CLI, string) {
	t.Helper()
	c, dir := newCLI(t), filepath.Join(t.TempDir(), "lab")
	t.Cleanup(func() { Exec(c.Command(context.Background(), "lab", "down", "--dir", dir)).Must(t) })
	var up struct{ Page string }
	c.JSON(&up, append([]string{"lab", "up", "--dir", dir, "--net", strings.TrimSuffix(network, ".")}, flags...)...)
	c.WorkDir = dir
	for line := range strings.Lines(ReadFile(t, filepath.Join(dir, "env"))) {
		if variable, found := strings.CutPrefix(strings.TrimSpace(line), "export "); found {
			c.Env = append(c.Env, strings.ReplaceAll(variable, "'", ""))
		}
	}
	t.Cleanup(c.logStatusIfFailed)
	return c, up.Page
}

// Rig is a Fleet that a test manages through the CLI.
type Rig struct {
	*Fleet
	*CLI
	t *testing.T
	// Agents holds the in-process agents by node number.
	Agents map[int]*Daemon
}

// NewRig prepares a fleet on an in-memory Consul, without starting it.
func NewRig(t *testing.T) *Rig {
	_, consul := StandIn(t)
	return RigOf(New(t, &Nets{}, consul))
}

// RigOf adds a CLI to f.
func RigOf(f *Fleet) *Rig {
	c := newCLI(f.t)
	c.WorkDir = f.Dir
	c.Env = append(c.Env, "REDFLEET_FLEET="+f.Name, "CONSUL_HTTP_ADDR="+f.Consul, "REDFLEET_KEY_FILE="+f.KeyFile(),
		"HOME="+f.Dir, "XDG_CACHE_HOME="+f.Dir)
	f.t.Cleanup(c.logStatusIfFailed)
	return &Rig{Fleet: f, CLI: c, t: f.t, Agents: map[int]*Daemon{}}
}

// StartAgents starts the agents of n1..n<nodes>, with these additional engines installed.
func (r *Rig) StartAgents(nodes int, engines ...string) {
	for i := 1; i <= nodes; i++ {
		for _, name := range engines {
			r.PutEngine(i, name)
		}
		r.Agents[i] = r.StartAgent(i, nil)
	}
}

// StartProxy runs proxy p1 on Host(9) in this process; edit adjusts its configuration.
func (r *Rig) StartProxy(keyFile string, edit func(*specfile.ProxyConfig)) (stop func()) {
	config := specfile.ProxyConfig{
		Fleet: r.Name, Name: "p1", Address: r.Host(9), StateDir: filepath.Join(r.Dir, "proxy"), KeyFile: keyFile,
		Consul: specfile.ConsulConfig{Address: r.Consul},
	}
	edit(&config)
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		handover, err := proxy.Run(ctx, proxy.Options{Config: config.WithDefaults(), Log: r.Logger("proxy")})
		if err = errors.Join(err, handover.Close()); err != nil {
			r.t.Errorf("proxy: %v", err)
		}
	})
	r.t.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

// WriteSpec writes spec.toml with the formatted groups and returns its path.
func (r *Rig) WriteSpec(format string, args ...any) string {
	return r.WriteFile("spec.toml", fmt.Sprintf("[fleet]\nname = %q\n%s\n", r.Name, fmt.Sprintf(format, args...)))
}

// FastUnlessSet returns a group's keys, preceded by durability = "fast" unless they name a level. Without the key, a new
// group of a fleet with a proxy is synchronous, and an existing group keeps its level.
func FastUnlessSet(keys string) string {
	if strings.Contains(keys, "durability") {
		return keys
	}
	return "durability = \"fast\"\n" + keys
}

// State reads the fleet's records.
func (r *Rig) State() fleet.State {
	r.t.Helper()
	state, err := r.World(r.t.Context())
	errtest.Must(r.t, err)
	return state
}

// WaitState waits until ok accepts the fleet's records.
func (r *Rig) WaitState(what string, ok func(fleet.State) bool) {
	r.t.Helper()
	waittest.For(r.t, 90*time.Second, what, func() bool { return ok(r.State()) })
}

// WaitProxies waits until the proxies have registered. Until then, apply does not count them.
func (r *Rig) WaitProxies(names ...string) {
	r.t.Helper()
	for _, name := range names {
		r.WaitState("proxy "+name+" reports", func(s fleet.State) bool { return s.Proxies[name].Alive })
	}
}

// Servers returns a group's addresses and password.
func (r *Rig) Servers(group string) shards.Servers {
	r.t.Helper()
	return shards.Of(r.State(), group, r.PasswordOf(group))
}

// Shards waits until a group's masters and replicas are known and returns them.
func (r *Rig) Shards(group string) (found []shards.Shard) {
	r.t.Helper()
	waittest.NoError(r.t, waittest.Limit, func() (err error) {
		found, err = r.Servers(group).Find(r.t.Context())
		return err
	})
	return found
}

// PowerOff stops the agents of the nodes, and then kills their sentinels and servers.
func (r *Rig) PowerOff(nodes ...int) {
	r.t.Helper()
	for _, n := range nodes {
		_ = r.Agents[n].Stop()
	}
	for _, kind := range []fleet.Kind{fleet.KindSentinel, fleet.KindRedis} { // so that no sentinel sees a server exit
		for _, n := range nodes {
			units := r.Units(n)
			names, err := units.List()
			errtest.Must(r.t, err)
			for _, name := range names {
				if strings.HasPrefix(string(name), string(kind)) {
					errtest.Must(r.t, units.Kill(r.t.Context(), name))
				}
			}
		}
	}
}

// Spawn runs an agent, coordinator or proxy as a process, with only PATH and TMPDIR in its environment.
// settings is its configuration file without the fleet name.
func (r *Rig) Spawn(kind, name, settings string) *Process {
	cmd := exec.Command(r.Binary, kind, "--config", r.WriteFile(name+".toml", fmt.Sprintf("fleet = %q\n%s\n", r.Name, settings)))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir()}
	return StartProcess(r.t, cmd)
}

// Process is a command that runs in the background.
type Process struct {
	*exec.Cmd
	t      *testing.T
	exited chan struct{}
}

// StartProcess runs cmd until the test ends, and logs the end of its output if the test failed.
func StartProcess(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	errtest.Must(t, err)
	defer log.Close()
	// The kernel divides CPU time by session and each server has its own, so daemons sharing one
	// would starve.
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setsid: true}
	p := &Process{cmd, t, make(chan struct{})}
	errtest.Must(t, child.Start(cmd, func(error) { close(p.exited) }))
	t.Cleanup(func() {
		if p.Stop(syscall.SIGKILL); t.Failed() {
			text := ReadFile(t, log.Name())
			t.Logf("%s:\n%s", cmd, text[max(0, len(text)-3000):])
		}
	})
	return p
}

// Stop sends a signal and waits for the process to exit. It does nothing if p is nil or has exited.
func (p *Process) Stop(signal syscall.Signal) {
	if p == nil {
		return
	}
	_ = p.Process.Signal(signal)
	select {
	case <-p.exited:
	case <-time.After(30 * time.Second):
		p.t.Errorf("%s did not exit on signal %d", p, signal)
		_ = p.Process.Kill()
		<-p.exited
	}
}

// Get returns the body of an HTTP response, or an error unless its status is 200.
func Get(address string) (string, error) {
	resp, err := (&http.Client{Timeout: 10 * time.Second}).Get(address)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

// Prometheus is the address of a Prometheus server.
type Prometheus string

// StartPrometheus runs a Prometheus binary with the given configuration until the test ends.
func StartPrometheus(t *testing.T, binary, config string) Prometheus {
	addr, file := consultest.FreeAddr(t), redistest.Write(t, t.TempDir(), "prometheus.yml", []byte(config))
	StartProcess(t, exec.Command(binary, "--config.file", file, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", addr))
	return Prometheus(addr)
}

// API requests /api/v1/<path> and decodes the data field of the response.
func (p Prometheus) API(path string, query url.Values, data any) error {
	body, err := Get(fmt.Sprintf("http://%s/api/v1/%s?%s", p, path, query.Encode()))
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), &struct{ Data any }{data})
}
