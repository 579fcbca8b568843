//go:build e2e

package ansible

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// asOperator holds the arguments for commands on the control host.
const asOperator = " --fleet shop --token-file " + workDir + "shop/tokens/operator.token"

// TestRole checks that the README's example creates a verified group with proxies, that it is idempotent, and that
// each node gets only its own secrets.
func TestRole(t *testing.T) {
	ctx := machinetest.Context(t, 10*time.Minute)
	s := newSite(ctx, t)

	s.play(ctx, t, "--check")
	machinetest.Shell(ctx, t, s.control, "test ! -e "+workDir+"shop")
	output := s.play(ctx, t, "-vvv")
	machinetest.Shell(ctx, t, s.control, "redfleet verify main"+asOperator)
	s.writeThroughProxy(ctx, t, s.nodes[3])

	before := s.daemons(ctx, t)
	for _, args := range []string{"", "--check"} {
		if out := s.play(ctx, t, args); strings.Count(out, "changed=0") != len(s.nodes) {
			t.Errorf("a repeated run changed something:\n%s", out)
		}
	}
	began := time.Now()
	machinetest.Shell(ctx, t, s.nodes[0], "redfleet join --if-changed --key /etc/redfleet/fleet.key --coordinator "+
		"--coordinator-token-file /etc/redfleet/coordinator.token --proxy")
	t.Logf("join with nothing to change: %.2f s", time.Since(began).Seconds())
	machinetest.SameRuns(t, before, s.daemons(ctx, t))
	s.checkInterruptedJoin(ctx, t)

	refused := s.try(ctx, t, `--limit n4 -e '{"redfleet_join_args": ["--ignore", "nonsense"]}'`)
	if refused.Code == 0 || !strings.Contains(refused.Stdout, "unknown check") {
		t.Errorf("a failed join: exit status %d\n%s%s", refused.Code, refused.Stdout, refused.Stderr)
	}
	s.checkSecrets(ctx, t, output+refused.Stdout)
	s.addProxyHost(ctx, t)
}

func (s *site) daemons(ctx context.Context, t *testing.T) map[string]machinetest.Instance {
	t.Helper()
	all := machinetest.Units(ctx, t, s.nodes, join.AgentUnit)
	maps.Copy(all, machinetest.Units(ctx, t, s.nodes[:3], join.CoordinatorUnit))
	maps.Copy(all, machinetest.Units(ctx, t, []*machine.Node{s.nodes[0], s.nodes[3]}, join.ProxyUnit))
	return all
}

func (s *site) writeThroughProxy(ctx context.Context, t *testing.T, n *machine.Node) {
	t.Helper()
	password := machinetest.Shell(ctx, t, s.control, "redfleet credentials show main --key "+workDir+"shop/fleet.key"+asOperator)
	ca := machinetest.Shell(ctx, t, s.control, "redfleet tls ca"+asOperator)
	if err := s.ConnectTLS(t, n, 7379, password, ca).Set(ctx, "key", n.Name, 0).Err(); err != nil {
		t.Errorf("writing through the proxy on %s: %v", n.Name, err)
	}
	if s.Connect(t, n, 7379, password).Ping(ctx).Err() == nil {
		t.Errorf("the proxy on %s accepts plaintext", n.Name)
	}
}

// checkInterruptedJoin checks that the role restarts a daemon that is older than its settings.
func (s *site) checkInterruptedJoin(ctx context.Context, t *testing.T) {
	t.Helper()
	n := s.nodes[3]
	invocation := func() string { return machinetest.Systemctl(ctx, n, "show", "-p", "InvocationID", join.AgentUnit) }
	before := invocation()
	machinetest.Run(ctx, t, n, "touch", "/etc/redfleet/agent.toml")
	if out := s.play(ctx, t, "--limit n4"); !strings.Contains(out, "changed=1") || invocation() == before {
		t.Errorf("the agent was not restarted, or the restart was not reported:\n%s", out)
	}
}

// checkSecrets searches each node's files and journal, and Ansible's output, for every key and token.
func (s *site) checkSecrets(ctx context.Context, t *testing.T, output string) {
	t.Helper()
	const list = "/usr/local/secrets" // outside the searched directories
	files := map[string]string{}      // by secret
	for line := range strings.Lines(machinetest.Shell(ctx, t, s.control,
		"cd "+workDir+"shop && grep -v '^#' *.key keys/* tokens/* ../management.token")) {
		file, secret, _ := strings.Cut(strings.TrimSpace(line), ":")
		files[secret] = file
	}
	var patterns strings.Builder
	for secret, file := range files {
		patterns.WriteString(secret + "\n")
		if strings.Contains(output, secret) {
			t.Errorf("Ansible printed %s", file)
		}
	}
	for i, want := range []string{
		"fleet.key proxy.key tokens/agent-n1.token tokens/coordinator.token tokens/proxy-n1.token",
		"fleet.key tokens/agent-n2.token tokens/coordinator.token",
		"fleet.key tokens/agent-n3.token tokens/coordinator.token",
		"keys/n4.key proxy.key tokens/agent-n4.token tokens/proxy-n4.token",
	} {
		n := s.nodes[i]
		errtest.Must(t, n.PutFile(ctx, list, []byte(patterns.String()), 0o600))
		var installed []string
		for secret := range strings.FieldsSeq(machinetest.Run(ctx, t, n, "grep", "-rhoFf", list, "/etc/redfleet")) {
			installed = append(installed, files[secret])
		}
		if slices.Sort(installed); strings.Join(installed, " ") != want {
			t.Errorf("%s has %q, want %s", n.Name, installed, want)
		}
		// Consul stores tokens itself, and systemd passes secrets to the daemons in /run/credentials.
		left := machinetest.Shell(ctx, t, n, "set +e; grep -rlsFf "+list+" /etc /home /root /run /tmp /var /dev/shm | "+
			"grep -Ev '^/(etc/redfleet|etc/consul.d|var/lib/consul|run/credentials)/'; "+
			"journalctl -a -o export | grep -aFf "+list+"; find /run -maxdepth 1 -name redfleet-ansible")
		if left != "" {
			t.Errorf("secrets were left on %s:\n%s", n.Name, left)
		}
	}
}

// addProxyHost adds the control host as a host with only a proxy, installed from an apt repository. Its remote
// temporary directory cannot be created, so the play fails if a task stages a file there.
func (s *site) addProxyHost(ctx context.Context, t *testing.T) {
	t.Helper()
	machinetest.Shell(ctx, t, s.control, `mkdir /srv/own && cd /srv/own && install -m 644 `+workDir+`redfleet.deb . &&
{ dpkg-deb -f redfleet.deb | grep .; echo Filename: ./redfleet.deb; stat -c 'Size: %s' redfleet.deb
  sha256sum redfleet.deb | sed 's/ .*//; s/^/SHA256: /'; } >Packages &&
echo 'deb [trusted=yes] file:/srv/own ./' >/etc/apt/sources.list.d/own.list && apt-get update &&
echo n5 ansible_host=`+s.control.Address.String()+` ansible_remote_tmp=/proc/none >>`+workDir+`hosts`)
	s.play(ctx, t, `--limit n5 -e '{"redfleet_nodes": ["n1", "n2", "n3", "n4"], "redfleet_proxies": ["n5"], `+
		`"redfleet_package_file": "", "redfleet_join_args": []}'`)
	s.writeThroughProxy(ctx, t, s.control)
	machinetest.Shell(ctx, t, s.control, "test ! -e /etc/redfleet/fleet.key")
}
