//go:build e2e

package install

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// reader simulates a user who follows the manual on three fresh machines.
type reader struct {
	*machinetest.Fleet
	t *testing.T
}

// TestInstall checks that the manual's commands alone produce a verified group on machines without
// an engine or Consul.
func TestInstall(t *testing.T) {
	for _, suite := range []string{"bullseye", "bookworm", "trixie"} {
		t.Run(suite, func(t *testing.T) {
			ctx := machinetest.Context(t, 8*time.Minute)
			r := reader{machinetest.New(ctx, t, machinetest.Options{Suite: suite, Engines: machine.NoEngines, NoConsul: true}), t}
			r.haveSSHAndThePackage(ctx)
			if suite == "bookworm" {
				r.consulByAnsible(ctx)
			} else {
				r.setUpConsulManually(ctx)
			}
			r.consulReturns(ctx)
			r.install(ctx, suite)
		})
	}
}

// types runs commands as root and returns their output.
func (r reader) types(ctx context.Context, n *machine.Node, commands string) string {
	r.t.Helper()
	out, err := r.good(ctx, n, commands)
	errtest.Must(r.t, err)
	return out
}

func (r reader) good(ctx context.Context, n *machine.Node, commands string) (string, error) {
	out, err := r.try(ctx, n, commands)
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("on %s: exit status %d of\n%s\n%s%s", n.Name, out.Code, commands, out.Stdout, out.Stderr)
	}
	return out.Stdout, err
}

// try runs commands from a file. As an argument they would be stored in a transient unit, whose
// lines Debian 11's systemd parses as directives on reload.
func (r reader) try(ctx context.Context, n *machine.Node, commands string) (machine.Result, error) {
	const typed = "/run/typed"
	if err := n.PutFile(ctx, typed, []byte("cd\n"+commands), 0o600); err != nil {
		return machine.Result{}, err
	}
	return n.Run(ctx, "env", "HOME=/root", "bash", "-e", typed)
}

func (r reader) onEach(ctx context.Context, commands string) {
	r.t.Helper()
	r.Each(r.t, r.Nodes, func(n *machine.Node) error { _, err := r.good(ctx, n, commands); return err })
}

// haveSSHAndThePackage sets up the manual's prerequisites: root SSH access from the first node, and
// the package on each node. It removes all of Consul except the binary.
func (r reader) haveSSHAndThePackage(ctx context.Context) {
	r.t.Helper()
	r.onEach(ctx, "userdel consul && rm -r /etc/consul.d /var/lib/consul /etc/systemd/system/consul.service")
	key := r.types(ctx, r.Nodes[0], `mkdir -p -m 700 .ssh
ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
echo 'StrictHostKeyChecking accept-new' >.ssh/config
cat .ssh/id_ed25519.pub`)
	path := machinetest.Package(ctx, r.t)
	deb, err := os.ReadFile(path)
	errtest.Must(r.t, err)
	r.Each(r.t, r.Nodes, func(n *machine.Node) error {
		if err := n.PutFile(ctx, "/root/.ssh/authorized_keys", []byte(key), 0o600); err != nil {
			return err
		}
		return n.PutFile(ctx, "/root/"+filepath.Base(path), deb, 0o644)
	})
}

// setUpConsulManually follows consul.md, except for step 1, which needs internet access. The image already
// has the binary.
func (r reader) setUpConsulManually(ctx context.Context) {
	r.t.Helper()
	p := open(r.t, "docs/getting-started/consul.md").after("## Set up Consul manually")
	r.onEach(ctx, p.after("### 2. Start Consul").typed())
	r.createTokens(ctx)
}

// createTokens follows the steps of consul.md that remain once Consul runs.
func (r reader) createTokens(ctx context.Context) {
	r.t.Helper()
	p := open(r.t, "docs/getting-started/consul.md")
	r.types(ctx, r.Nodes[0], p.after("### 3. ").typed())
	r.consulRuns(ctx)
	r.types(ctx, r.Nodes[0], p.after("### 4. ").typed())
	if out, err := r.try(ctx, r.Nodes[1], "consul kv put redfleet/shop/spec x"); err != nil || !strings.Contains(out.Stderr, "Permission denied") {
		r.t.Errorf("a write without a token: %v, %+v", err, out)
	}
}

func (r reader) consulByAnsible(ctx context.Context) {
	r.t.Helper()
	n, all := r.Nodes[0], open(r.t, "docs/getting-started/consul.md")
	p := all.after("## Set up Consul with Ansible")
	for name, kind := range map[string]string{"hosts": "ini", "consul.yml": "yaml"} {
		errtest.Must(r.t, n.PutFile(ctx, "/root/"+name, []byte(p.file(kind)), 0o644))
	}
	r.Each(r.t, r.Nodes, func(m *machine.Node) error {
		tools := "python3"
		if m == n {
			tools = "ansible-core"
		}
		_, err := r.good(ctx, m, "apt-get update && apt-get install -y --no-install-recommends "+tools)
		return err
	})
	play := p.after("Run it from").typed()
	r.types(ctx, n, play)
	r.createTokens(ctx)
	if again := r.types(ctx, n, play); strings.Count(again, "changed=0") != len(r.Nodes) {
		r.t.Errorf("a second run of the play changes something:\n%s", again)
	}
}

// consulReturns starts the Consul servers after a long time off, and before their network.
func (r reader) consulReturns(ctx context.Context) {
	r.t.Helper()
	errtest.Must(r.t, machinetest.StopConsul(ctx, r.Nodes))
	r.Each(r.t, r.Nodes, func(n *machine.Node) error { return n.Cut(ctx) })
	r.onEach(ctx, `echo '{"last_seen_unix": 1}' >/var/lib/consul/server_metadata.json
systemctl start consul
run=_SYSTEMD_INVOCATION_ID=$(systemctl show --value --property=InvocationID consul)
until journalctl "$run" | grep -E 'Join cluster|startup error'; do sleep 1; done
! journalctl "$run" | grep -E 'Join cluster completed|startup error'`)
	r.Each(r.t, r.Nodes, func(n *machine.Node) error { return n.Heal(ctx) })
	r.consulRuns(ctx)
}

// consulRuns repeats the manual's check until Consul has all members and a leader.
func (r reader) consulRuns(ctx context.Context) {
	r.t.Helper()
	observe := open(r.t, "docs/getting-started/consul.md").after("### 5. Check the cluster").typed()
	waittest.For(r.t, time.Minute, "Consul runs on all machines", func() bool {
		out, err := r.try(ctx, r.Nodes[0], observe)
		return err == nil && out.Code == 0 && strings.Count(out.Stdout, "alive") == len(r.Nodes) && strings.Contains(out.Stdout, "leader")
	})
}

// install follows manual-install.md.
func (r reader) install(ctx context.Context, suite string) {
	r.t.Helper()
	began := time.Now()
	p := open(r.t, "docs/getting-started/manual-install.md").after("\n## Install on servers\n")
	r.onEach(ctx, p.after("### 1. ").typed())
	printed := r.types(ctx, r.Nodes[0], p.after("### 2. ").typed())
	lines := strings.Split(printed, "\n")
	apply := p.after("### 4. ").typed()
	for line := range strings.Lines(p.after("### 3. ").typed() + apply) {
		if line = strings.TrimSpace(line); line != "" && !slices.Contains(lines, "  "+line) {
			r.t.Errorf("manual-install.md has a line that init does not print: %s\n%s", line, printed)
		}
	}
	join := map[*machine.Node]string{}
	for _, n := range r.Nodes {
		r.types(ctx, r.Nodes[0], lineWith(r.t, lines, "  scp ", fmt.Sprintf("root@%s:", n.Address)))
		join[n] = lineWith(r.t, lines, "  redfleet join ", fmt.Sprintf("--address %s ", n.Address))
	}
	if suite == "bullseye" {
		r.needsAnotherSource(ctx, r.Nodes[1], join[r.Nodes[1]])
	}
	r.Each(r.t, r.Nodes, func(n *machine.Node) error { _, err := r.good(ctx, n, join[n]); return err })
	r.types(ctx, r.Nodes[0], apply)
	r.onEach(ctx, p.after("### 5. ").typed())
	if out := r.types(ctx, r.Nodes[0], "redfleet verify"); !strings.Contains(out, "main") {
		r.t.Errorf("verify reports\n%s", out)
	}
	r.t.Logf("%s: from the package to a verified group in %.0f s", suite, time.Since(began).Seconds())
}

// needsAnotherSource checks that join refuses to install Debian 11's outdated Redis. It then
// enables bookworm's Redis, which stands in for another apt source.
func (r reader) needsAnotherSource(ctx context.Context, n *machine.Node, join string) {
	r.t.Helper()
	const own = "/etc/apt/preferences.d/own"
	r.types(ctx, n, `printf 'Package: redis-server\nPin: version 5:7.*\nPin-Priority: -1\n' >`+own)
	out, err := r.try(ctx, n, join)
	if err != nil || out.Code != 1 || !strings.Contains(out.Stderr, "apt has no redis-server 6.2 or later, so it was not installed") {
		r.t.Errorf("join with the Redis of Debian 11: %v, exit status %d\n%s%s", err, out.Code, out.Stdout, out.Stderr)
	}
	r.types(ctx, n, "! command -v redis-server && rm "+own)
}

// lineWith returns the only line with the given prefix and substring.
func lineWith(t *testing.T, lines []string, begins, has string) string {
	t.Helper()
	var found []string
	for _, line := range lines {
		if strings.HasPrefix(line, begins) && strings.Contains(line+" ", has) {
			found = append(found, line)
		}
	}
	if len(found) != 1 {
		t.Fatalf("init should print one line%s… with %s: %q", begins, has, found)
	}
	return found[0]
}
