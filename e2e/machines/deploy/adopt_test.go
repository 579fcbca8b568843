//go:build e2e

package deploy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const adoptedPassword = "in-use-since-long-ago"

const installDebianRedis = `apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install redis-server redis-sentinel >/dev/null
`

// startSentinelGroup sets up a Sentinel group named cache with Debian's units.
func (s *site) startSentinelGroup() {
	master := s.hosts[0].Address
	for i, n := range s.hosts {
		follow := ""
		if i > 0 {
			follow = fmt.Sprintf("replicaof %s 6379", master)
		}
		s.on(n, installDebianRedis+fmt.Sprintf(`systemctl stop redis-server redis-sentinel
cat >/etc/redis/redis.conf <<END
bind %[1]s
dir /var/lib/redis
requirepass %[3]s
masterauth %[3]s
repl-diskless-sync-delay 0
%[4]s
END
cat >/etc/redis/sentinel.conf <<END
bind %[1]s
requirepass %[3]s
sentinel monitor cache %[2]s 6379 2
sentinel auth-pass cache %[3]s
END
systemctl enable --quiet --now redis-server redis-sentinel`, n.Address, master, adoptedPassword, follow))
	}
}

// TestDeployLeadsToAdopt follows deploy's advice on hosts that run Redis, in a fleet with secure = true.
func TestDeployLeadsToAdopt(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	s.startSentinelGroup()
	runs := func() map[string]machinetest.Instance {
		return machinetest.Units(s.ctx, t, s.hosts, "redis-server.service", "redis-sentinel.service")
	}
	before := runs()
	noted := func(notes []string, want string) {
		t.Helper()
		if text := strings.Join(notes, "\n"); strings.Count(text, want) != 1 || strings.Contains(text, "disable") ||
			strings.Contains(text, "assigns nothing") {
			t.Errorf("want one note with %q:\n%s", want, text)
		}
	}

	s.initFleet(s.hosts, ownConsul+" --secure")
	r := s.try("redfleet deploy shop --accept-new-host-keys")
	if r.Code != admin.ExitCheckFailed || strings.Count(r.Stderr, "redfleet adopt") != 1 ||
		strings.Contains(r.Stderr, "stop ") || strings.Contains(r.Stderr, "disable") {
		t.Errorf("the generated spec: exit status %d:\n%s", r.Code, r.Stderr)
	}
	s.must("rm shop/fleet.toml")
	s.initFleet(s.hosts, ownConsul+" --secure --no-group")
	noted(s.deploy("").Notes, "redfleet adopt")
	s.checkIdle(s.hosts)
	s.must(". shop/env; redfleet tls ca >ca.pem")

	s.must("(umask 077; echo " + adoptedPassword + " >cache.password)")
	waittest.For(t, 2*time.Minute, "the group can be adopted", func() bool {
		return s.try(". shop/env; redfleet adopt --all --dry-run").Code == 0
	})
	s.must(". shop/env; redfleet adopt --all --password-file cache.password --yes --wait")
	stored := s.must(". shop/env; redfleet spec show")
	s.refused(". shop/env; redfleet apply shop/fleet.toml --yes", admin.ExitFailed, "the new spec has no groups")
	s.refused("redfleet deploy shop", admin.ExitFailed, `plaintext_groups = ["cache"]`)

	agents := machinetest.Units(s.ctx, t, s.hosts, "redfleet-agent.service")
	s.must(`sed -i '1i plaintext_groups = ["cache"]' shop/hosts.toml; mv cache.password elsewhere`)
	noted(s.deploy("").Notes, "redfleet pull shop")
	for _, n := range s.hosts {
		errtest.Must(t, s.Connect(t, n, proxyPort, adoptedPassword).Incr(s.ctx, "visits").Err())
	}
	s.checkIdle(s.hosts)
	if now := s.must(". shop/env; redfleet spec show"); now != stored {
		t.Errorf("deploy changed the spec from\n%s\nto\n%s", stored, now)
	}

	s.must(`printf '[[group]]\nname = "other"\nnodes = ["n1", "n2", "n3"]\ntls = "off"\n' >>shop/fleet.toml`)
	s.refused("redfleet deploy shop", admin.ExitFailed, `group other needs tls = "on"`)
	s.must(`sed -i '/^tls = "off"/d' shop/fleet.toml`)
	if groups := s.deploy("").Groups; len(groups) != 2 {
		t.Errorf("a new group alongside the unlisted one: %+v", groups)
	}
	if err := s.Connect(t, s.hosts[0], 7389, "").Ping(s.ctx).Err(); err == nil || strings.Contains(err.Error(), "NOAUTH") {
		t.Errorf("the proxy accepts plaintext for the other group: %v", err)
	}

	s.must("mv elsewhere cache.password; redfleet pull shop; grep -q 'name = \"cache\"' shop/fleet.toml")
	if result := s.deploy(""); len(result.Spec) > 0 || strings.Contains(fmt.Sprint(result.Notes), "redfleet pull") {
		t.Errorf("after pull: %+v", result)
	}
	s.checkIdle(s.hosts)

	s.must(`sed -i '1s/"cache"/"cache", "other"/' shop/hosts.toml`)
	conn := s.Connect(t, s.hosts[0], proxyPort, adoptedPassword).Conn()
	errtest.Must(t, conn.Incr(s.ctx, "visits").Err())
	s.deploy("")
	errtest.Must(t, conn.Incr(s.ctx, "visits").Err())
	waittest.For(t, time.Minute, "the proxy accepts plaintext for the other group", func() bool {
		return strings.Contains(fmt.Sprint(s.Connect(t, s.hosts[0], 7389, "").Ping(s.ctx).Err()), "NOAUTH")
	})
	machinetest.SameRuns(t, agents, machinetest.Units(s.ctx, t, s.hosts, "redfleet-agent.service"))
	machinetest.SameRuns(t, before, runs())
}
