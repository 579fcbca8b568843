//go:build e2e

package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDeploy deploys four hosts through a jump host. It checks the refusals that must come before any change, that
// nothing reveals a secret, and that a second run changes nothing.
//
//suite:ci
func TestDeploy(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	s.initFleet(s.hosts, ownConsul)
	s.must(fmt.Sprintf(`cat >.ssh/config <<'END'
Host bastion
  HostName %s
  User admin
Host 198.51.100.*
  ProxyJump bastion
END`, s.laptop.Address))
	empty := s.snapshot(s.hosts)
	s.checkRefusals()
	if plan := s.deploy("--dry-run"); !plan.Changed || len(plan.Hosts[0].Changes) != 3 ||
		s.must("ls shop") != "fleet.key\nfleet.toml\nhosts.toml\nsecrets\n" {
		t.Errorf("the dry run plans %+v, and leaves these files:\n%s", plan, s.must("ls shop"))
	}
	s.must(`export TMPDIR="/tmp/100% mine"; mkdir "$TMPDIR"; redfleet deploy shop --dry-run`)
	s.unchanged(empty, s.hosts)

	stop := s.capture()
	out := s.try(`export TMPDIR=/tmp/$(printf %0120d 0); mkdir $TMPDIR; redfleet deploy shop`) // too long for a socket
	packets := stop()
	if proxy := fmt.Sprintf("%s:%d", s.hosts[2].Address, proxyPort); out.Code != 0 || !strings.Contains(out.Stdout, proxy) {
		t.Fatalf("exit status %d, and the output should name %s:\n%s%s", out.Code, proxy, out.Stderr, out.Stdout)
	}
	secrets := s.secrets()
	s.checkNoSecret("the capture", packets, secrets)
	s.checkNoSecret("the output", []byte(out.Stdout+out.Stderr), secrets)
	for i, n := range s.hosts {
		s.checkHostSecrets(n, secrets, i < 3)
	}
	if open := s.must("find shop/fleet.key shop/tokens shop/consul -perm /077"); open != "" {
		t.Errorf("other users can read:\n%s", open)
	}
	s.checkConsulIsClosed(s.hosts[0])
	errtest.Must(t, s.proxyClient(s.hosts[2]).Set(s.ctx, "key", "value", 0).Err())
	if s.Connect(t, s.hosts[2], proxyPort, s.password()).Ping(s.ctx).Err() == nil {
		t.Error("the proxy accepts plaintext")
	}
	_, printed, _ := strings.Cut(out.Stdout, "\nNext:\n")
	printed, _, _ = strings.Cut(printed, "\n\n")
	if shown := s.must(printed); !strings.Contains(shown, s.userPassword("main", "app")) || strings.Contains(shown, s.password()) {
		t.Errorf("the printed commands should show the password for applications, and not the group's:\n%s", printed)
	}
	s.checkIdle(s.hosts)
}

// checkRefusals checks that each kind of unusable host is named. It leaves the host keys accepted.
func (s *site) checkRefusals() {
	s.t.Helper()
	const deploy = "redfleet deploy shop --accept-new-host-keys"
	s.refused("redfleet deploy shop", admin.ExitUnreachable, "nothing was changed", "unknown host key", "--accept-new-host-keys")

	s.on(s.hosts[0], "systemctl stop ssh.socket ssh.service")
	s.on(s.hosts[1], "mv /etc/sudoers.d/admin /root/sudoers")
	s.must(fmt.Sprintf("echo %s $(cat .ssh/in-agent.pub) >.ssh/known_hosts", s.hosts[2].Address))
	s.refused(deploy, admin.ExitUnreachable, "n1: cannot connect to", "n2: user admin cannot run commands as root", "n3: the host key does not match the known one")
	s.on(s.hosts[0], "systemctl start ssh.service")
	s.on(s.hosts[1], "mv /root/sudoers /etc/sudoers.d/admin")
	s.must("sed -i 1d .ssh/known_hosts; mv dist real; mkdir dist; touch dist/redfleet_1.0-1_riscv64.deb")
	s.refused(deploy, admin.ExitFailed, "n4: the host needs an a", "only as riscv64 .deb")
	s.must("rm -r dist; mv real dist")

	s.on(s.hosts[3], "systemd-run --quiet --unit=occupant systemd-socket-activate -l 6379 sleep 600")
	s.refused(deploy, admin.ExitCheckFailed, "n4: ports:")
	s.on(s.hosts[3], "systemctl stop occupant")
}

// TestDeployTimes types the install guide's two commands on empty machines, and prints how long they take.
func TestDeployTimes(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/getting-started/install.md")
	errtest.Must(t, err)
	_, commands, _ := strings.Cut(string(guide), "```sh\nredfleet init")
	commands, _, _ = strings.Cut("redfleet init"+commands, "```")
	for _, c := range []struct {
		suite       string
		hosts, goal int
	}{{"bookworm", 3, 30}, {"trixie", 3, 30}, {"bookworm", 12, 60}} {
		t.Run(fmt.Sprintf("%s-%d", c.suite, c.hosts), func(t *testing.T) {
			s := newSite(t, c.hosts, machinetest.Options{Suite: c.suite})
			typed := strings.Replace(commands, "--nodes n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13", nodesFlag(s.hosts)+" "+ownConsul, 1)
			typed = strings.Replace(typed, " --virtual-address 10.0.0.10", "", 1) // these hosts cannot install keepalived
			s.must("echo 'StrictHostKeyChecking accept-new' >.ssh/config")
			began := time.Now()
			s.must(typed)
			took := time.Since(began)
			s.must(". shop/env; redfleet verify")
			fmt.Printf("deploy hosts=%d commands=%d seconds=%.1f goal=%d second_run_seconds=%.1f suite=%s\n",
				c.hosts, strings.Count("\n"+typed, "\nredfleet "), took.Seconds(), c.goal, s.checkIdle(s.hosts).Seconds(), c.suite)
		})
	}
}

// interruptEachStep runs deploy until it completes. It kills it when it first reports a step, and in the middle of
// that step if it comes up again. It returns the steps.
func (s *site) interruptEachStep(flags string) string {
	s.t.Helper()
	return s.must(`rm -f progress; mkfifo progress; : >steps
for run in $(seq 100); do
  redfleet deploy shop --accept-new-host-keys ` + flags + ` 2>progress >/dev/null &
  deploy=$!
  while read -r line; do
    echo "$line" >>log
    step=$(echo "$line" | sed 's/^n[0-9]*: //' | cut -d ' ' -f 1-3)
    kills=$(grep -cxF -- "$step" steps || true)
    [ "$kills" -lt 2 ] || continue
    echo "$step" >>steps
    [ "$kills" = 0 ] || sleep 0.$((RANDOM % 3))$((RANDOM % 10))
    kill -KILL $deploy 2>/dev/null || true
    break
  done <progress
  status=0; wait $deploy || status=$?
  [ $status = 0 ] && exec cat steps
  [ $status = 137 ] || break
done
tail -n 40 log; exit 1`)
}

// TestDeployInterrupted checks that a first deployment survives a kill at each step.
func TestDeployInterrupted(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{Suite: "trixie"})
	s.initFleet(s.hosts, ownConsul+" --engine valkey")
	steps := s.interruptEachStep("")
	t.Logf("killed at:\n%s", steps)
	for _, step := range []string{"run the preflight", "install redfleet", "start a Consul", "Consul: elect", "Consul: create", "join as", "applying"} {
		if !strings.Contains(steps, step) {
			t.Errorf("deploy was not killed at %q", step)
		}
	}
	s.checkIdle(s.hosts)
	secrets := s.secrets()
	for i, n := range s.hosts {
		s.checkHostSecrets(n, secrets, i < 3)
	}
	// Each host has two tokens, three of them two more, and the fourth one for viewing. People have three.
	if tokens := s.must(". shop/env; consul acl token list -token-file shop/tokens/management.token | grep -c 'Description: *redfleet-'"); tokens != "18\n" {
		t.Errorf("Consul has %s tokens of redfleet, want 18", tokens)
	}
}
