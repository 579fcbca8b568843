//go:build long

package dashboards

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/consul/consultest"
)

const root = "../../.."

// password is set on both groups by the test.
const password = "the-password-after-the-rotation"

// output runs a command that must succeed. It also works during test cleanup.
func output(t *testing.T, env []string, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), program, args...)
	var said strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, &said)
	}
	return strings.TrimSpace(string(out))
}

// background runs a command until the test ends, and logs its output if the test failed.
func background(t *testing.T, env []string, program string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	var said strings.Builder
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), &said, &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() {
			t.Logf("%s ended with:\n%s", program, said.String()[max(0, said.Len()-1000):])
		}
	})
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// site is a lab of three nodes with a proxy each, on a real Consul with ACLs. It has the group
// main with sentinels, and the cluster carts.
type site struct {
	t       *testing.T
	consul  *consultest.ACL
	net     string
	program string
	env     []string
}

const moreSpec = `
[group.config]
maxmemory = "100mb"

[[group]]
name = "carts"
topology = "cluster"
nodes = ["n1", "n2", "n3"]
port = 6400
[group.config]
maxmemory = "100mb"
`

func newSite(t *testing.T) *site {
	var nets fleettest.Nets
	s := &site{t: t, consul: consultest.StartACL(t), net: nets.Take(t), program: filepath.Join(t.TempDir(), "redfleet")}
	if err := prebuilt.Install(s.program); err != nil {
		t.Fatal(err)
	}
	dir, token := filepath.Join(t.TempDir(), "lab"), s.consul.RootFile(t)
	s.env = []string{"REDFLEET_LAB_DIR=" + dir, "REDFLEET_FLEET=lab", "REDFLEET_KEY_FILE=" + filepath.Join(dir, "fleet.key"),
		"CONSUL_HTTP_ADDR=" + s.consul.Addr, "CONSUL_HTTP_TOKEN_FILE=" + token}
	t.Cleanup(func() { s.run("lab", "down") })
	s.run("lab", "up", "--proxy", "--net", strings.TrimSuffix(s.net, "."), "--consul", s.consul.Addr, "--token-file", token)
	s.run("apply", write(t, "spec.toml", read(t, filepath.Join(dir, "spec.toml"))+moreSpec), "--yes", "--wait")
	return s
}

func (s *site) run(args ...string) {
	s.t.Helper()
	output(s.t, s.env, s.program, args...)
}

// at returns the address of port on node n<i>.
func (s *site) at(i, port int) string { return fmt.Sprintf("%s%d:%d", s.net, 10+i, port) }

// load writes and reads in both groups, through a proxy, until the test ends.
func (s *site) load() {
	var clients sync.WaitGroup
	s.t.Cleanup(clients.Wait)
	for _, port := range []int{7379, 7400} {
		clients.Go(func() {
			ctx, c := s.t.Context(), goredis.NewClient(&goredis.Options{Addr: s.at(1, port), Password: password})
			defer func() { _ = c.Close() }()
			for i := 0; ctx.Err() == nil; i++ { // errors show up as queries without data
				key := fmt.Sprint("key", i)
				c.Set(ctx, key, "value", time.Duration(i%2)*time.Second)
				c.Get(ctx, key)
				c.Get(ctx, "no"+key)
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
}
