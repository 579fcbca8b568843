//go:build long

package roles

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/policy"
)

// site is the fleet shop, with the groups main, other and the cluster shards on n1 to n3. Nothing runs on n4.
type site struct {
	*fleettest.Fleet
	t       *testing.T
	acl     *consultest.ACL
	program string
	api     string
	root    holder
}

// holder is a named ACL token.
type holder struct {
	name, file, secret string
}

func newSite(t *testing.T) *site {
	t.Helper()
	acl := consultest.StartACL(t)
	s := &site{Fleet: fleettest.Guarded(t, &fleettest.Nets{}, acl, "shop", nil), t: t, acl: acl, program: filepath.Join(t.TempDir(), "redfleet")}
	if err := prebuilt.Install(s.program); err != nil {
		t.Fatal(err)
	}
	s.root, s.api = s.holder("root", acl.RootFile(t)), s.Host(1)+":6482"
	spec := s.Spec(3, func(g *fleet.GroupSpec) { g.Sentinel.DownAfter = fleet.Duration(10 * time.Second) })
	main := spec.Groups[0]
	spec.Groups = append(spec.Groups, fleet.GroupSpec{Name: "other", Engine: main.Engine, Topology: fleet.Replication, Nodes: []string{"n1"}, Port: 6400},
		fleet.GroupSpec{Name: "shards", Engine: main.Engine, Topology: fleet.Cluster, Nodes: main.Nodes, Port: 7000, Instances: 3})
	spec.Groups[0], spec.Groups[1] = spec.Groups[1], main // catches commands that default to the first group
	s.Apply(fleet.SpecRecord{Spec: spec.WithDefaults()})
	s.startCoordinator()
	for i := range 4 {
		s.StartAgent(i+1, nil)
	}
	s.must("verify", "--wait", "--timeout", "2m")
	return s
}

// startCoordinator runs the binary, with its API and web UI, under the shipped ACL policy.
func (s *site) startCoordinator() {
	token := s.acl.TokenFile(s.t, policy.Coordinator(s.Name, policy.Node{Consul: consultest.NodeName}).HCL())
	config := fmt.Sprintf("fleet = %q\nname = \"c1\"\nkey_file = %q\nhttp = %q\nmetrics = \"off\"\n[consul]\naddress = %q\ntoken_file = %q\n", s.Name, s.KeyFile(), s.api, s.Consul, token)
	cmd := exec.CommandContext(s.t.Context(), s.program, "coordinator", "--config", s.file("coordinator.toml", config))
	cmd.Stderr, cmd.SysProcAttr = s.Log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.check(cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() }) // killed by the test's context
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) file(name, text string) string {
	path := filepath.Join(s.Dir, name)
	s.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s *site) holder(name, file string) holder {
	secret, err := os.ReadFile(file)
	s.check(err)
	return holder{name, file, strings.TrimSpace(string(secret))}
}

// person creates a token as described in docs/security/access-control.md.
func (s *site) person(role, group string) holder {
	name, args := role, []string{"role", "policy", role}
	if group != "" {
		name, args = role+" of "+group, append(args, "--group", group)
	}
	file := filepath.Join(s.t.TempDir(), "token")
	s.must(append(args, "--create", file, "--name", name)...)
	return s.holder(name, file)
}

// ended returns a deleted admin token. Consul treats it like an expired token, which would take at
// least a minute to obtain.
func (s *site) ended() holder {
	h := s.person("admin", "")
	var self struct{ Accessor string }
	_, out := s.command(h, "role", "show", "-o", "json")
	s.check(json.Unmarshal([]byte(out), &self))
	if status, _, text := s.send(http.MethodDelete, "http://"+s.Consul+"/v1/acl/token/"+self.Accessor, s.root, nil); status != http.StatusOK {
		s.t.Fatal(text)
	}
	h.name = "ended"
	return h
}

// command runs the CLI with h's token. Only fleet admins get the fleet key.
func (s *site) command(h holder, args ...string) (exit int, said string) {
	s.t.Helper()
	key := filepath.Join(s.Dir, "no.key")
	if h.name == "admin" || h.name == "root" {
		key = s.KeyFile()
	}
	cmd := exec.CommandContext(s.t.Context(), s.program, args...)
	cmd.Dir, cmd.Env = s.Dir, append(os.Environ(), "REDFLEET_KEY_FILE="+key, "REDFLEET_FLEET="+s.Name, "REDFLEET_API=", "CONSUL_HTTP_ADDR="+s.Consul, "CONSUL_HTTP_TOKEN=", "CONSUL_HTTP_TOKEN_FILE="+h.file)
	out, err := cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		s.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

func (s *site) must(args ...string) string {
	s.t.Helper()
	return s.wants(s.root, 0, "", args...)
}

func (s *site) wants(h holder, code int, text string, args ...string) string {
	s.t.Helper()
	exit, said := s.command(h, args...)
	if exit != code || !strings.Contains(said, text) {
		s.t.Fatalf("%s: redfleet %s: exit code %d, want %d and %q\n%s", h.name, strings.Join(args, " "), exit, code, text, said)
	}
	return said
}

func (s *site) send(method, url string, h holder, body []byte) (status int, _ http.Header, text string) {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, url, bytes.NewReader(body))
	s.check(err)
	if req.Header.Set("Content-Type", "application/json"); h.secret != "" {
		req.Header.Set("Authorization", "Bearer "+h.secret)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	s.check(err)
	answer, err := io.ReadAll(resp.Body)
	s.check(errors.Join(err, resp.Body.Close()))
	return resp.StatusCode, resp.Header, string(answer)
}

func (s *site) write(ops ...consul.Op) {
	s.t.Helper()
	_, err := s.Client.Txn(s.t.Context(), ops...)
	s.check(err)
}

func (s *site) put(key string, record any) {
	s.t.Helper()
	value, err := json.Marshal(record)
	s.check(err)
	s.write(consul.Set(key, value))
}

// state returns Consul's keys and values, except the reports, logs and copies that daemons write
// continually.
func (s *site) state() map[string]string {
	entries, err := s.Client.List(s.t.Context(), "")
	s.check(err)
	k, all := s.Keys, map[string]string{}
	for _, e := range entries {
		_, onDesk := k.DeskOf(e.Key)
		seen := slices.ContainsFunc([]string{k.Reports(), k.Newsroom(), k.Folders(), k.Audit()}, func(prefix string) bool { return strings.HasPrefix(e.Key, prefix) })
		if strings.HasPrefix(e.Key, k.Events()) { // old events are pruned, and new ones keep arriving after a failover
			continue
		}
		if onDesk || !seen {
			all[e.Key] = string(e.Value)
		}
	}
	return all
}

// rest waits until every operation is complete or waiting for an operator.
func (s *site) rest() {
	s.t.Helper()
	consultest.Eventually(s.t, time.Minute, func() (bool, string) {
		w, err := s.World(s.t.Context())
		for _, r := range operation.Open(w) {
			waits := r.Paused != "" && strings.HasSuffix(r.Waits, "paused it") || r.Paused == "" && strings.HasPrefix(r.Waits, "waits for 0")
			if !waits && (r.Phase != fleet.RequestGrace || !strings.HasPrefix(r.Waits, "two passwords")) {
				return false, fmt.Sprintf("%s is %s: %s", r.Kind, r.Phase, r.Waits)
			}
		}
		return err == nil, fmt.Sprint(err)
	})
}
