//go:build long

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/process"
)

const (
	nodes        = 3
	waitLimit    = 40 * time.Second // time for a fleet to become healthy on a busy host
	replyTimeout = 30 * time.Second // how long one command may take
)

// site is a three-node fleet on loopback, configured by `redfleet init` of a release. Each daemon
// is a process of either version.
type site struct {
	t                 *testing.T
	released, present program
	dir, net, addr    string
	client            *consul.Client
	daemons           map[string]*fleettest.Process
	// env holds extra environment variables for commands.
	env []string
}

var nets fleettest.Nets

// newSite runs init for a fleet that uses the Consul at addr.
func newSite(t *testing.T, addr string, released, present program) *site {
	t.Helper()
	s := &site{t: t, released: released, present: present, net: nets.Take(t), addr: addr, daemons: map[string]*fleettest.Process{}}
	var err error
	if s.dir, err = os.MkdirTemp("", "redfleet-upgrade-"); err != nil {
		t.Fatal(err)
	}
	if s.client, err = consul.New(consul.Options{Address: addr}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	var machines []string
	for i := range nodes {
		machines = append(machines, fmt.Sprintf("n%d=%s", i+1, s.host(i+1)))
	}
	s.run(released, "init", "--fleet", "shop", "--nodes", strings.Join(machines, ","), "--dir", s.file("shop")).Must(t)
	s.writeSettings()
	return s
}

func (s *site) file(names ...string) string {
	return filepath.Join(append([]string{s.dir}, names...)...)
}

func (s *site) host(node int) string { return fmt.Sprintf("%s%d", s.net, 10+node) }

// writeSettings adapts the files from init for three nodes sharing a host without systemd.
func (s *site) writeSettings() {
	for i := 1; i <= nodes; i++ {
		node := fmt.Sprintf("n%d", i)
		s.settings("agent.toml", node, map[string]string{
			"node": node, "address": s.host(i), "data_dir": s.file(node, "data"), "state_dir": s.file(node, "state"),
			"supervisor": "process", "key_file": s.file("shop", "fleet.key"),
		})
		s.settings("coordinator.toml", node, map[string]string{
			"name": node, "lease_ttl": "10s", "key_file": s.file("shop", "fleet.key"),
		})
	}
}

func (s *site) settings(name, node string, values map[string]string) {
	s.t.Helper()
	text, err := os.ReadFile(s.file("shop", name))
	errtest.Must(s.t, err)
	top, table, _ := strings.Cut(string(text), "\n[consul]\n")
	for key, value := range values {
		line := regexp.MustCompile(`(?m)^(# )?` + key + ` = .*$`)
		if !line.MatchString(top) {
			s.t.Fatalf("%s of the release has no line for %s:\n%s", name, key, top)
		}
		top = line.ReplaceAllLiteralString(top, fmt.Sprintf("%s = %q", key, value))
	}
	top += fmt.Sprintf("\n[consul]\naddress = %q\n", s.addr) + strings.Replace(table, "\naddress =", "\n# address =", 1)
	errtest.Must(s.t, os.MkdirAll(s.file(node), 0o700))
	errtest.Must(s.t, os.WriteFile(s.file(node, name), []byte(top), 0o600))
}

// start runs a daemon such as "agent n1" with p, replacing the running one.
func (s *site) start(p program, who string) {
	s.t.Helper()
	s.stop(who, syscall.SIGTERM)
	command, node, _ := strings.Cut(who, " ")
	cmd := exec.Command(p.path, command, "--config", s.file(node, command+".toml"))
	cmd.Dir, cmd.Env = s.file(node), environment()
	s.daemons[who] = fleettest.StartProcess(s.t, cmd)
}

// waitReported waits until the restarted agents have replaced their earlier reports.
func (s *site) waitReported(before map[string]fleet.ReportRecord, agents ...string) {
	s.t.Helper()
	for _, who := range agents {
		_, node, _ := strings.Cut(who, " ")
		eventually(s.t, waitLimit, who+" reports after its start", func() string {
			if r := s.world().Reports[node]; r.Report.Boot == before[node].Report.Boot || !r.Alive {
				return fmt.Sprintf("its last report is from %s", r.Report.At)
			}
			return ""
		})
	}
}

func (s *site) stop(who string, signal syscall.Signal) {
	s.daemons[who].Stop(signal)
	delete(s.daemons, who)
}

func (s *site) run(p program, args ...string) fleettest.Result {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*replyTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.path, args...)
	cmd.Dir = s.dir
	cmd.Env = environment("CONSUL_HTTP_ADDR="+s.addr, "REDFLEET_FLEET=shop", "REDFLEET_KEY_FILE="+s.file("shop", "fleet.key"))
	cmd.Env = append(cmd.Env, s.env...)
	return fleettest.Exec(cmd)
}

// servers returns a unique process identity for each instance, keyed by node and name.
func (s *site) servers() map[string]string {
	s.t.Helper()
	out := map[string]string{}
	s.eachInstance(func(units *process.Supervisor, node string, name fleet.InstanceID) {
		status, err := units.Status(s.t.Context(), name)
		if err != nil {
			s.t.Fatalf("the process of %s on %s: %v", name, node, err)
		}
		out[node+" "+string(name)] = fmt.Sprintf("%s pid %d, %s", status.State, status.PID, status.Invocation)
	})
	return out
}

func (s *site) eachInstance(do func(*process.Supervisor, string, fleet.InstanceID)) {
	quiet := logrus.New()
	quiet.SetOutput(io.Discard)
	for i := 1; i <= nodes; i++ {
		node := fmt.Sprintf("n%d", i)
		units := process.New(s.file(node, "state", "run"), quiet)
		names, err := units.List()
		if err != nil {
			s.t.Errorf("the processes of %s: %v", node, err)
		}
		for _, name := range names {
			do(units, node, name)
		}
		_ = units.Close()
	}
}

// killAll kills every daemon and instance, like a power loss.
func (s *site) killAll() {
	for who := range s.daemons {
		s.stop(who, syscall.SIGKILL)
	}
	ctx, cancel := context.WithTimeout(context.Background(), replyTimeout)
	defer cancel()
	s.eachInstance(func(units *process.Supervisor, node string, name fleet.InstanceID) {
		if err := units.Kill(ctx, name); err != nil {
			s.t.Errorf("ending %s on %s: %v", name, node, err)
		}
	})
}

func (s *site) world() fleet.State {
	s.t.Helper()
	state, err := records.LoadState(s.t.Context(), s.client, "shop", time.Now(), true)
	errtest.Must(s.t, err)
	return state
}

// master returns a group's master address according to the release, or "".
func (s *site) master(group string) string {
	s.t.Helper()
	var status struct {
		Groups []struct {
			Name   string
			Master struct{ Addr string }
		}
	}
	errtest.Must(s.t, json.Unmarshal([]byte(s.run(s.released, "status", "-o", "json").Must(s.t)), &status))
	for _, g := range status.Groups {
		if g.Name == group {
			return g.Master.Addr
		}
	}
	return ""
}

func (s *site) close() {
	s.killAll()
	s.client.Close()
	if err := os.RemoveAll(s.dir); err != nil {
		s.t.Error(err)
	}
}

func (s *site) tokenFile(name string) string { return s.file("acl", "tokens", name+".token") }

func (s *site) read(name string) string {
	return fleettest.ReadFile(s.t, s.file(name))
}
