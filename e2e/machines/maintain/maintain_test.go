//go:build e2e

package maintain

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const groups = `
[[group]]
name = "jobs"
nodes = ["n1", "n2", "n3"]
prefer = "n1"
durability = "synchronous"
tls = "on"

[[group]]
name = "cache"
nodes = ["n1", "n2", "n3"]
prefer = "n2"
port = 6390
sentinel.port = 26390
durability = "fast"
preferred_master = { nodes = ["n3"], return_after = "1h" }
config = { maxmemory-policy = "allkeys-lru" }

[[group]]
name = "shards"
topology = "cluster"
nodes = ["n1", "n2", "n3"]
port = 6400
shards = 3
replicas = 1
cluster.node_timeout = "5s"
`

// TestMaintain, which `make test-maintain` runs, is described in the package comment.
func TestMaintain(t *testing.T) {
	s := newSite(t, 5, machinetest.Options{NoConsul: true})
	deployed := s.deploy("--consul-binary /usr/bin/consul", "[consul]\nbinary = \"/usr/bin/consul\"\n", groups, map[*machine.Node]string{
		s.Hosts[0]: `"node", "coordinator", "consul-server"`,
		s.Hosts[1]: `"node", "coordinator", "consul-server"`,
		s.Hosts[2]: `"node", "proxy"`,
		s.Hosts[3]: `"consul-server"`,
		s.Hosts[4]: `"proxy"`,
	})
	s.startReceiver(s.Hosts[:2])
	s.must(". shop/env; redfleet verify --wait; cp -a shop copy")
	s.scenario("refusals", (*site).refusals)
	s.scenario("routine", func(s *site) { s.routine(deployed) })
	s.scenario("troubles", func(s *site) {
		l, masters := s.startLoad(deployed), s.masters()
		s.failingCommands()
		s.interruptionsAndFaults(l)
		l.stop()
		s.wantDrained()
		if now := s.masters(); !maps.Equal(now, masters) {
			s.t.Errorf("the masters are on %v, and were on %v", now, masters)
		}
	})
}

// refusals checks what must change nothing.
func (s *site) refusals() {
	const patch = "redfleet maintain shop --run 'echo early >>/root/patched' --reboot"
	began, n3, n4 := time.Now(), s.Hosts[2], s.Hosts[3]
	s.exits(patch+" --dry-run", admin.ExitOK, "n1, n2, n3, n4, n5")
	s.exits(fmt.Sprintf("tar -c shop .ssh | ssh admin@%s tar -x; ssh admin@%[1]s %q", n3.Address, patch+" --dry-run"),
		admin.ExitFailed, "running on n3")
	if messages := s.messages(began); len(messages) > 0 {
		s.t.Errorf("dry runs have sent:\n%s", textsOf(messages))
	}

	s.on(n4, "systemctl kill --signal=STOP consul") // its unit is still active
	s.must("for _ in $(seq 30); do " + patch + " --dry-run --timeout 1s || break; done")
	s.exits(patch+" --timeout 2s", admin.ExitHalted, "nothing was changed", "Consul server n4")
	s.on(n4, "systemctl kill --signal=CONT consul")
	s.awaitMessage(began, fleet.EventSummary, "did not start")

	// The sentinels and servers of three cannot do without a second node.
	s.must(". shop/env; redfleet drain n2")
	s.exits(patch+" --timeout 2s", admin.ExitHalted, "nothing was changed")
	s.wantDrained("n2")
	s.must(". shop/env; redfleet undrain n2; redfleet verify --wait; redfleet failover cache --to n2 --yes")
	s.wantTraces(slices.Repeat([]string{"1 boots:"}, 5)...)
}

// routine is the monthly run. Its command has quotes, reads its input, and ends the connection.
func (s *site) routine(deployed deploy.Result) {
	want := s.masters()
	if want["cache"] != "n2" {
		s.t.Fatalf("the master of cache should be away from its preferred node: %v", want)
	}
	want["cache"] = "n3"
	l, began := s.startLoad(deployed), time.Now()
	s.start(`redfleet maintain shop --reboot --run 'cat; echo "it'\''s $(id -un)" | tee -a /root/patched
systemctl kill ssh; systemctl restart ssh
! systemctl is-active -q redfleet-agent || systemctl restart redfleet-agent'`)
	s.reach("n1: drain")
	s.exits("redfleet maintain copy --run true", admin.ExitLocked, "another redfleet maintain is running")
	s.reach("n1: reboot")
	s.exits("redfleet maintain copy --run true", admin.ExitLocked, "another redfleet maintain is running")
	s.ends(admin.ExitOK, "n5| it's root", "complete on 5 hosts")
	took, lost := time.Since(began), l.stop()

	s.wantTraces(slices.Repeat([]string{"2 boots: it's root"}, 5)...)
	s.wantDrained()
	s.must(". shop/env; redfleet verify")
	summary := s.awaitMessage(began, fleet.EventSummary, "5 of 5 hosts done, 5 rebooted")
	messages, masters, perNode := s.messages(began), s.masters(), map[string]int{}
	for _, node := range masters {
		perNode[node]++
	}
	fmt.Printf("maintain hosts=%d lost=%d messages=%d masters_per_node=%d,%d,%d seconds=%.0f\n",
		len(s.Hosts), lost, len(messages), perNode["n1"], perNode["n2"], perNode["n3"], took.Seconds())
	if len(messages) != 1 || summary.Severity != fleet.SeverityNotice {
		s.t.Errorf("want one summary with severity notice, got %s:\n%s", summary.Severity, textsOf(messages))
	}
	if !maps.Equal(masters, want) {
		s.t.Errorf("the masters are on %v, want %v", masters, want)
	}
	for _, g := range s.status().Groups {
		if g.Preference != nil && (g.Preference.Away || g.Preference.ChosenBy != "") {
			s.t.Errorf("group %s: %s", g.Name, g.Preference.Summary)
		}
	}
}

// failingCommands leaves a run that has stopped at n1.
func (s *site) failingCommands() {
	began, n1 := time.Now(), s.Hosts[0]
	for _, n := range s.Hosts {
		s.on(n, "rm /root/patched")
	}
	s.exits("redfleet maintain shop --reboot --run 'echo fails >>/root/patched; echo no space >&2; exit 255'",
		admin.ExitFailed, "n1| no space", "exit status 255", "n1 stays drained")
	if m := s.awaitMessage(began, fleet.EventSummary, "stopped at n1"); m.Severity != fleet.SeverityWarning {
		s.t.Errorf("the summary of a failure has severity %s", m.Severity)
	}

	s.exits("redfleet maintain shop --reboot --timeout 5s --run 'sleep 600'", admin.ExitUnreachable, "still running after 5s")
	s.on(n1, "systemctl stop redfleet-maintain")

	const upgrade = `redfleet maintain shop --reboot --run 'cd /usr/local/bin; echo upgrades >>/root/patched
printf "#!/bin/sh\necho Redis server v=7.2.4 sha=0\n" >redis-server; chmod 755 redis-server'`
	s.exits(upgrade, admin.ExitHalted, "would restart with 7.2.4")
	s.exits(upgrade, admin.ExitHalted, "would restart with 7.2.4")
	s.on(n1, "rm /usr/local/bin/redis-server")

	s.wantDrained("n1")
	s.wantTraces("2 boots: fails upgrades", "2 boots:", "2 boots:", "2 boots:", "2 boots:")
}

// interruptionsAndFaults completes the run with another command. That needs a reboot on n1 and n2, reboots n5 itself, and
// waits on each host until the test deletes /root/hold.
func (s *site) interruptionsAndFaults(l load) {
	const command = `--reboot-if-needed --run 'echo patches >>/root/patched; echo working; while [ -e /root/hold ]; do sleep 0.2; done
case $(uname -n) in n[12]) touch /run/reboot-required ;; n5) reboot ;; esac'`
	const patch = "redfleet maintain shop " + command
	n1, n2, n3 := s.Hosts[0], s.Hosts[1], s.Hosts[2]

	// Ctrl-C signals the whole process group, which includes ssh.
	began := time.Now()
	s.on(n1, "touch /root/hold")
	s.start(patch)
	s.reach("n1| working")
	s.must("kill -INT -- -$(cat pid)")
	s.ends(admin.ExitUnreachable, "interrupted", "n1 stays drained")
	s.awaitMessage(began, fleet.EventSummary, "interrupted")
	l.checkServing()

	// Another Consul server fails during the command, so n1 must not reboot.
	s.start("redfleet maintain copy --timeout 45s " + command)
	s.reach("n1: wait for the command")
	s.keptOff.Store(s.Hosts[3], true)
	errtest.Must(s.t, s.Hosts[3].PowerOff(s.ctx))
	s.on(n1, "rm /root/hold")
	s.ends(admin.ExitHalted, "n4: ")
	s.keptOff.Delete(s.Hosts[3])
	s.must(fmt.Sprintf("until ssh -o ConnectTimeout=1 admin@%s true; do sleep 0.2; done", s.Hosts[3].Address))
	if trace := s.traces()[0]; !strings.HasPrefix(trace, "2 boots") {
		s.t.Fatalf("n1 has rebooted while n4 was down: %s", trace)
	}

	for _, step := range []string{"n1: reboot", "n1: undrain", "n2: drain", "n2: run the command"} {
		s.start(patch)
		s.kill(step)
		l.checkServing()
	}

	s.keptOff.Store(n2, true)
	s.exits(patch+" --timeout 20s", admin.ExitUnreachable, "n2 has not come back", "n2 stays drained")
	l.checkServing()
	s.start(patch)
	s.reach("continuing the unfinished run: 1 of 5 hosts done")
	s.keptOff.Delete(n2)

	// A fault during the run is reported like any other.
	s.on(n3, "touch /root/hold")
	s.reach("n3| working")
	began = time.Now()
	s.on(n1, "systemctl kill --signal=STOP redfleet-agent")
	s.awaitMessage(began, fleet.EventAlert, "n1")
	s.on(n1, "systemctl kill --signal=CONT redfleet-agent || true") // its watchdog may have replaced it
	s.on(n3, "rm /root/hold")

	s.kill("move the master to")
	s.exits(patch, admin.ExitOK, "complete on 5 hosts", "rebooted  n1, n2, n5")
	s.wantTraces("3 boots: fails upgrades patches", "3 boots: patches", "2 boots: patches", "3 boots: patches", "3 boots: patches")
}

// TestMaintainWithExistingConsul has a pinned engine, and a host that runs only a coordinator, which an operator has drained.
// Its command upgrades redfleet.
func TestMaintainWithExistingConsul(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{ACLs: true})
	const group = `
[[group]]
name = "jobs"
nodes = ["n1", "n2", "n3"]
engine = { name = "redis", version = "7.0" }
`
	s.must("(umask 077; echo " + machinetest.ManagementToken + " >management.token)")
	deployed := s.deploy("--consul 127.0.0.1:8500 --token-file management.token",
		"[consul]\naddress = \"127.0.0.1:8500\"\ntoken_file = \"../management.token\"\n", group, map[*machine.Node]string{
			s.Hosts[0]: `"node", "proxy"`, s.Hosts[1]: `"node", "proxy"`, s.Hosts[2]: `"node"`, s.Hosts[3]: `"node", "coordinator"`,
		})
	s.must(". shop/env; redfleet drain n4")
	l, masters := s.startLoad(deployed), s.masters()

	s.exits("redfleet maintain shop --reboot --run 'mv /usr/bin/redis-server /root'", admin.ExitHalted, "redis 7.0 is not installed")
	s.wantDrained("n1", "n4")
	s.on(s.Hosts[0], "mv /root/redis-server /usr/bin")

	for _, n := range s.Hosts {
		s.must(fmt.Sprintf("scp -q dist/*.deb admin@%s:redfleet.deb", n.Address))
	}
	s.exits(`redfleet maintain shop --reboot-if-needed --run 'dpkg -i /home/admin/redfleet.deb && echo upgrades >>/root/patched
case $(uname -n) in n[14]) touch /run/reboot-required ;; esac'`, admin.ExitOK, "n4 stays drained")
	l.stop()
	s.wantDrained("n4")
	s.wantTraces("2 boots: upgrades", "1 boots: upgrades", "1 boots: upgrades", "2 boots: upgrades")
	if now := s.masters(); !maps.Equal(now, masters) {
		t.Errorf("the masters are on %v, and were on %v", now, masters)
	}
}
