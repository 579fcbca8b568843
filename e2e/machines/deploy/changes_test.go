//go:build e2e

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// write adds numbers to a set through a proxy until check is called. check fails the test if a write that a replica
// had confirmed is missing, and returns the number of errors.
func (s *site) write(proxy *machine.Node) (check func() (failed int)) {
	s.t.Helper()
	client, set := s.proxyClient(proxy), "written:"+time.Now().String()
	ctx, stop := context.WithCancel(s.ctx)
	var confirmed []any
	var count atomic.Int64
	errors, done := 0, make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; ctx.Err() == nil; i++ {
			pipe := client.WithTimeout(time.Minute).Pipeline()
			pipe.SAdd(s.ctx, set, strconv.Itoa(i))
			replicas := pipe.Do(s.ctx, "WAIT", 1, 1000)
			if _, err := pipe.Exec(s.ctx); err != nil {
				errors++
			} else if replicas.Val() != int64(0) {
				confirmed = append(confirmed, strconv.Itoa(i))
				count.Add(1)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	s.t.Cleanup(func() { stop(); <-done })
	more := func() {
		want := count.Load() + 10
		waittest.For(s.t, time.Minute, "ten more writes", func() bool { return count.Load() >= want })
	}
	more()
	return func() int {
		more()
		stop()
		<-done
		found, err := client.SMIsMember(s.ctx, set, confirmed...).Result()
		errtest.Must(s.t, err)
		lost := len(slices.DeleteFunc(found, func(member bool) bool { return member }))
		if s.t.Logf("%d confirmed writes, %d lost, %d errors", len(confirmed), lost, errors); lost > 0 {
			s.t.Errorf("%d writes were lost", lost)
		}
		return errors
	}
}

func (s *site) master() *machine.Node {
	s.t.Helper()
	var status fleetstatus.Status
	errtest.Must(s.t, json.Unmarshal([]byte(s.must(". shop/env; redfleet status -o json")), &status))
	return s.Node(s.t, status.Groups[0].Master.Node)
}

func without(nodes []*machine.Node, gone ...*machine.Node) []*machine.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *machine.Node) bool { return slices.Contains(gone, n) })
}

// TestDeployReplacesAndUpgrades replaces a dead host and then upgrades redfleet, under writes.
func TestDeployReplacesAndUpgrades(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	s.initFleet(s.hosts[:3], ownConsul)
	s.deploy("")
	s.upgrade(s.replaceMaster(s.hosts[:3], s.hosts[3]))
}

// TestDeployUpgradesAFullGroup upgrades redfleet in the run that raises maxmemory.
func TestDeployUpgradesAFullGroup(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	s.initFleet(s.hosts, ownConsul)
	s.must(`sed -i '/^.group.config/a maxmemory = "16mb"' shop/fleet.toml`)
	s.deploy("")
	errtest.Must(t, s.Connect(t, s.hosts[0], proxyPort, s.password()).SetRange(s.ctx, "large", 20<<20, "x").Err())
	s.eventually(". shop/env; redfleet status | grep OOM")
	s.must("sed -i s/16mb/64mb/ shop/fleet.toml")
	s.repack("99.0-1", "true")
	s.deploy("--yes")
	s.writeKey(s.hosts[0])
}

// TestDeployAddsAndRemoves adds and removes a host under writes, and then uninstalls the fleet.
func TestDeployAddsAndRemoves(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	s.initFleet(s.hosts[:3], ownConsul)
	s.deploy("")
	s.addAndRemove(s.hosts[:3], s.hosts[3])
	s.uninstall(s.hosts[:3])
}

// TestDeployRepairs gives a dead host's name to a new one, restarts Consul with a new binary, and follows deploy's
// advice after Consul has lost all its data.
func TestDeployRepairs(t *testing.T) {
	s := newSite(t, 4, machinetest.Options{})
	s.initFleet(s.hosts[:3], ownConsul)
	s.deploy("")
	dead := without(s.hosts[:3], s.master())[0]
	hosts := without(s.hosts, dead)
	check := s.write(hosts[0])
	errtest.Must(t, dead.PowerOff(s.ctx))
	s.must(fmt.Sprintf(`sed -i 's/"%s"/"%s"/' shop/hosts.toml`, dead.Address, s.hosts[3].Address))
	waittest.For(t, time.Minute, "Consul notices the dead host", func() bool {
		return !strings.Contains(s.try("redfleet deploy shop --accept-new-host-keys --dry-run").Stderr, "try again")
	})
	s.deploy("")

	before := machinetest.Units(s.ctx, t, hosts, machinetest.RedisUnit(), "redfleet-agent.service", "redfleet-proxy.service")
	s.must("echo another build >>/usr/bin/consul")
	if changes := s.deploy("").Hosts[2].Changes; !slices.Contains(changes, "update and restart Consul") {
		t.Errorf("with a new Consul binary, the changes are %q", changes)
	}
	machinetest.SameRuns(t, before, machinetest.Units(s.ctx, t, hosts, machinetest.RedisUnit(), "redfleet-agent.service", "redfleet-proxy.service"))

	s.Each(t, hosts, func(n *machine.Node) error {
		return machinetest.Try(s.ctx, n, "sh", "-ec", "systemctl stop consul; rm -r /var/lib/private/consul /var/lib/consul")
	})
	s.refused("redfleet deploy shop", admin.ExitFailed, "no Consul server has its data")
	s.must("find shop/tokens -type f ! -name management.token -delete")
	s.refused("redfleet deploy shop", admin.ExitFailed, "redfleet recover")
	s.must(". shop/env; redfleet recover --spec shop/fleet.toml --token-file shop/tokens/recovery.token --yes")
	s.deploy("")
	check()
}

// replaceMaster powers off the master's host, which also runs a Consul server, a coordinator and a proxy. deploy is
// killed at each step of the replacement. It returns the new hosts.
func (s *site) replaceMaster(hosts []*machine.Node, spare *machine.Node) []*machine.Node {
	s.t.Helper()
	dead := s.master()
	hosts = append(without(hosts, dead), spare)
	for _, n := range hosts[:2] {
		s.on(n, `printf '[default]\n' >/etc/redfleet/backup.s3; chmod 600 /etc/redfleet/backup.s3
sed -i 's/^# max_clients = .*/max_clients = 4321/' /etc/redfleet/proxy.toml`)
	}
	check := s.write(hosts[0])
	errtest.Must(s.t, dead.PowerOff(s.ctx))
	s.dropHost(dead)
	s.addHost(spare, fmt.Sprintf("roles = [\"node\", \"coordinator\", \"proxy\", \"consul-server\"]\nreplaces = %q", dead.Name))
	s.refused("redfleet deploy shop", admin.ExitFailed, "still lists "+dead.Name)
	s.must(fmt.Sprintf(`sed -i 's/"%s"/"%s"/' shop/fleet.toml`, dead.Name, spare.Name))
	waittest.For(s.t, time.Minute, "Consul notices the dead host", func() bool {
		return s.try("redfleet deploy shop --accept-new-host-keys").Code == admin.ExitPending
	})
	s.t.Logf("killed at:\n%s", s.interruptEachStep("--yes"))
	check()
	left := s.must(`. shop/env; export CONSUL_HTTP_TOKEN_FILE=shop/tokens/management.token
consul members; consul operator raft list-peers; consul acl token list; consul acl policy list; redfleet status; ls shop/*/`)
	if strings.Contains(left, dead.Address.String()) || strings.Contains(left, "-"+dead.Name) || strings.Count(left, " true ") != 3 {
		s.t.Errorf("%s should be gone, and three Consul servers should vote:\n%s", dead.Name, left)
	}
	s.on(spare, "test -e /etc/redfleet/backup.s3; grep -x 'max_clients = 4321' /etc/redfleet/proxy.toml")
	s.checkIdle(hosts)
	return hosts
}

func (s *site) versions(hosts []*machine.Node) (all []string) {
	for _, n := range hosts {
		all = append(all, s.on(n, "dpkg-query -W redfleet | cut -f 2"))
	}
	return all
}

// upgrade checks that a broken package stops at the first host, and that a good one restarts no instance.
func (s *site) upgrade(hosts []*machine.Node) {
	s.t.Helper()
	instances := func() map[string]machinetest.Instance {
		return machinetest.Units(s.ctx, s.t, hosts, machinetest.RedisUnit(), machinetest.SentinelUnit(), "consul.service")
	}
	before, old, check := instances(), s.versions(hosts)[0], s.write(hosts[1])
	s.repack("0.1.0-1", "true")
	s.refused("redfleet deploy shop", admin.ExitCheckFailed, "is older")
	s.repack("98.0-1", "sed -i 's|^ExecStart=.*|ExecStart=/bin/false|' usr/lib/systemd/system/redfleet-agent.service")
	s.refused("redfleet deploy shop", admin.ExitHalted, "redfleet-agent.service is not running")
	if got := s.versions(hosts); !slices.Equal(got, []string{"98.0-1", old, old}) {
		s.t.Errorf("after a failed health gate, the hosts have %v", got)
	}
	s.repack("99.0-1", "true")
	s.deploy("")
	if got := s.versions(hosts); !slices.Equal(got, []string{"99.0-1", "99.0-1", "99.0-1"}) {
		s.t.Errorf("after the upgrade, the hosts have %v", got)
	}
	if failed := check(); failed > 0 {
		s.t.Errorf("%d writes failed during the upgrade", failed)
	}
	machinetest.SameRuns(s.t, before, instances())
}

// addAndRemove adds a host with a replica, takes its other roles away, and removes it.
func (s *site) addAndRemove(hosts []*machine.Node, added *machine.Node) {
	s.t.Helper()
	before := machinetest.Units(s.ctx, s.t, hosts, "consul.service", "redfleet-agent.service", "redfleet-proxy.service")
	check := s.write(hosts[0])
	s.addHost(added, `roles = ["node", "coordinator", "proxy", "consul-server"] # added`)
	s.must(fmt.Sprintf(`cp shop/fleet.toml three.toml; sed -i 's/^\(nodes = .*\)]/\1, "%s"]/' shop/fleet.toml`, added.Name))
	if groups := s.deploy("--yes").Groups; len(groups[0].Servers) != 4 || len(groups[0].Proxies) != 4 {
		s.t.Errorf("after adding a host: %+v", groups)
	}
	s.must(`sed -i 's/.*# added/roles = ["node", "consul-server"]/' shop/hosts.toml`)
	s.refused("redfleet deploy shop", admin.ExitPending, "will stop the proxy")
	s.deploy("--yes")
	s.checkHostSecrets(added, s.secrets(), false)
	s.refused("redfleet uninstall shop --yes "+added.Name, admin.ExitFailed, "still runs instances")
	s.must("cp three.toml shop/fleet.toml")
	s.deploy("--yes")
	s.must("redfleet uninstall shop --yes " + added.Name)
	s.on(added, "! test -e /var/lib/private/consul && test -d /var/lib/redfleet/redis-main-6379")
	s.dropHost(added)
	if result := s.deploy(""); strings.Contains(s.must("ls shop/*/"), added.Name) || strings.Contains(fmt.Sprint(result.Notes), "member") {
		s.t.Errorf("after removing %s: %+v\n%s", added.Name, result, s.must("ls shop/*/"))
	}
	if failed := check(); failed > 0 {
		s.t.Errorf("%d writes failed while a host came and went", failed)
	}
	machinetest.SameRuns(s.t, before, machinetest.Units(s.ctx, s.t, hosts, "consul.service", "redfleet-agent.service", "redfleet-proxy.service"))
}

// uninstall checks that the data survives unless it is to be deleted.
func (s *site) uninstall(hosts []*machine.Node) {
	s.t.Helper()
	client := func() *goredis.Client { return s.Connect(s.t, hosts[0], proxyPort, s.password()) }
	errtest.Must(s.t, client().Set(s.ctx, "kept", "yes", 0).Err())
	s.refused("redfleet uninstall shop", admin.ExitPending, "Its data is kept")
	s.must("echo y | redfleet uninstall shop")
	for _, n := range hosts {
		s.on(n, "! pgrep -l 'redfleet|redis|consul' && ! command -v redfleet && ! ls /etc/redfleet | grep -E 'key|token'")
	}
	s.deploy("")
	if value, err := client().Get(s.ctx, "kept").Result(); value != "yes" {
		s.t.Errorf("after uninstalling and deploying again, the key is %q: %v", value, err)
	}
	s.must("redfleet uninstall shop --delete-data --yes")
	for _, n := range hosts {
		if left := s.on(n, "find /etc /var/lib /usr/local /usr/bin -name '*redfleet*' -o -name consul -o -name '*.rdb'"); left != "" {
			s.t.Errorf("left on %s:\n%s", n.Name, left)
		}
	}
	s.deploy("")
	if keys, err := client().DBSize(s.ctx).Result(); keys != 0 || err != nil {
		s.t.Errorf("after deleting the data, the new fleet has %d keys: %v", keys, err)
	}
}
