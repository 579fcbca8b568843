//go:build e2e

package deploy

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func (s *site) onAllHosts(script string) {
	s.t.Helper()
	s.Each(s.t, s.hosts, func(n *machine.Node) error { return machinetest.Try(s.ctx, n, "sh", "-ec", script) })
}

// TestDeployMaintainsConsul starts with Consul servers as 0.3.0 set them up.
func TestDeployMaintainsConsul(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	s.onAllHosts(`mkdir /etc/consul.d; echo 'raft_logstore { backend = "wal" }' >/etc/consul.d/wal.hcl`)
	s.initFleet(s.hosts, ownConsul)
	s.deploy("")
	s.onAllHosts(`cd /etc/consul.d; rm wal.hcl redfleet-rejoin.json
echo '{"bootstrap_expect": 3}' >redfleet-bootstrap.json`)
	s.runCase("week-off", s.weekOff)
	s.runCase("convert-consul-log", s.convertConsulLog)
}

// weekOff checks that deploy prepares running servers without a restart, and repairs one that already refuses to start.
func (s *site) weekOff() {
	const age = `systemctl kill --signal=KILL consul; systemctl stop consul
echo "{\"last_seen_unix\": $(date -d '8 days ago' +%s)}" >/var/lib/consul/server_metadata.json
`
	s.on(s.hosts[0], age+`systemctl start consul
until journalctl -u consul | grep 'refusing to rejoin'; do sleep 0.2; done`)
	s.eventually(". shop/env; consul kv get redfleet/shop/control")
	before := machinetest.Units(s.ctx, s.t, s.hosts[1:], "consul.service")
	// Until it is upgraded, n3 seems to have a version that would reject the setting.
	errtest.Must(s.t, s.hosts[2].PutFile(s.ctx, "/usr/local/sbin/consul", []byte("echo Consul v1.15.2"), 0o755))
	s.deploy("")
	s.on(s.hosts[2], "rm /usr/local/sbin/consul && ! grep -r server_rejoin_age_max /etc/consul.d")
	s.deploy("")
	machinetest.SameRuns(s.t, before, machinetest.Units(s.ctx, s.t, s.hosts[1:], "consul.service"))

	s.onAllHosts(age)
	s.Each(s.t, s.hosts, func(n *machine.Node) error { return n.PowerOff(s.ctx) })
	s.Each(s.t, s.hosts, func(n *machine.Node) error { return n.Boot(s.ctx) })
	s.eventually(". shop/env; redfleet verify")
}

func (s *site) convertConsulLog() {
	if notes := fmt.Sprint(s.deploy("").Notes); !strings.Contains(notes, "n1, n2, n3: Consul uses the WAL") {
		s.t.Fatalf("the notes do not recommend the conversion: %s", notes)
	}
	runs := func() map[string]machinetest.Instance {
		return machinetest.Units(s.ctx, s.t, s.hosts, machinetest.RedisUnit(), "redfleet-agent.service")
	}
	before, check := runs(), s.write(s.hosts[0])
	s.deploy("--convert-consul-log")
	if failed := check(); failed > 0 {
		s.t.Errorf("%d writes failed", failed)
	}
	machinetest.SameRuns(s.t, before, runs())
	s.onAllHosts("cd /var/lib/consul/raft; test -e raft.db; test ! -e wal")
	s.must("consul snapshot inspect shop/consul/before-conversion-*.snap")
	if again := s.deploy("--convert-consul-log"); again.Changed {
		s.t.Errorf("a repeated run reports changes: %+v", again)
	}
}

// TestDeployConsulSnapshots types the manual's commands while the first host is unreachable, and after Consul has lost
// all its data.
func TestDeployConsulSnapshots(t *testing.T) {
	typed := func(page, command string) string {
		text := errtest.Value(os.ReadFile("../../../docs/" + page))
		return ". shop/env; " + string(regexp.MustCompile("`(" + command + ".*?)`").FindSubmatch(text)[1])
	}
	save := typed("getting-started/production.md", "consul snapshot save")
	restore := typed("operations/disaster-recovery.md", "consul snapshot restore")
	s := newSite(t, 3, machinetest.Options{})
	s.initFleet(s.hosts, ownConsul)
	s.deploy("")
	s.runCase("consul-snapshot", func() {
		before := machinetest.Units(s.ctx, t, s.hosts, machinetest.RedisUnit())
		undo := s.filter(s.hosts[0], "input", fmt.Sprintf("ip saddr %s drop", s.laptop.Address))
		s.must(save)
		s.must(restore)
		undo()

		const redeploy = "find shop/tokens -type f ! -name management.token -delete; redfleet deploy shop"
		errtest.Must(t, machinetest.StopConsul(s.ctx, s.hosts))
		s.onAllHosts("rm -r /var/lib/private/consul /var/lib/consul")
		s.refused(redeploy, admin.ExitFailed, "redfleet recover")
		s.must(restore)
		s.must(redeploy)
		machinetest.SameRuns(t, before, machinetest.Units(s.ctx, t, s.hosts, machinetest.RedisUnit()))
	})
}

// TestDeployLeastToken uses an existing Consul whose agents have other names, with only the rules that deploy names.
func TestDeployLeastToken(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{Create: func(name string, o *machine.CreateOptions) {
		o.Files = map[string]string{"/etc/consul.d/20-acl.json": machinetest.DenyingACLs(machinetest.ManagementToken),
			"/etc/consul.d/30-name.hcl": fmt.Sprintf("node_name = %q", "corp-"+name)}
	}})
	const administrator = "export CONSUL_HTTP_TOKEN=" + machinetest.ManagementToken + "\n"
	s.runCase("least-token", func() {
		s.eventually(administrator + `echo 'acl = "write"' | tee rules | consul acl policy create -name least -rules -`)
		s.must(administrator + `umask 077
consul acl token create -policy-name least | sed -n 's/^SecretID: *//p' >least.token`)
		const access = " --consul 127.0.0.1:8500 --token-file least.token"
		// This leaves policies for the wrong node names.
		s.refused("redfleet init --fleet shop --dir manual "+nodesFlag(s.hosts)+access, 0, "cannot read Consul's nodes")

		s.initFleet(s.hosts, access)
		empty := s.snapshot(s.hosts)
		s.refused("redfleet deploy shop --accept-new-host-keys", admin.ExitFailed, "nothing was changed", "node_prefix")
		s.must("redfleet deploy shop 2>&1 | grep '{ policy' >>rules\n" +
			administrator + "consul acl policy update -name least -rules @rules")
		s.refused("redfleet deploy shop --dry-run", 0, "shop-agent-n3", "shop-recovery", "--update-policies")
		s.unchanged(empty, s.hosts)
		s.refused("redfleet deploy shop <<<y", 0, "Update them")
		s.checkIdle(s.hosts)

		s.must(administrator + `for name in redfleet-shop-{operator,viewer,coordinator-n{1,2,3}}; do # as in 0.4.0
  consul acl policy read -name $name | sed '1,/^Rules:/d; /^operator/d' | consul acl policy update -name $name -rules -
done`)
		s.refused("redfleet deploy shop <<<y", 0, "lack optional rules", "--update-policies")
		s.must("redfleet init --fleet shop --dir manual " + nodesFlag(s.hosts) + access)

		const edited = " -name redfleet-shop-viewer"
		s.must(administrator + "consul acl policy update -rules 'keyring = \"read\"'" + edited)
		s.deploy("--yes")
		s.must(administrator + "consul acl policy read" + edited + " | grep keyring")
		s.must("rm -r shop/tokens") // now only this token can read the fleet
		s.deploy("--dry-run")
		s.must("redfleet pull shop")
		s.deploy("--update-policies")
		s.must(". shop/env; redfleet verify --token-file shop/tokens/viewer.token")
	})
}
