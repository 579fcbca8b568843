//go:build e2e

package linearizable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	dataDir, consulDir   = "/var/lib/redfleet", "/var/lib/consul"
	diskSize             = 256 << 20
	agentUnit, proxyUnit = "redfleet-agent", "redfleet-proxy"
	// recoveryLimit has a wide margin for a busy host.
	recoveryLimit = 90 * time.Second
	// servingWrites is how many writes show that the group serves.
	servingWrites = 5
)

// setup is the system under test.
type setup struct {
	durability fleet.Durability
	// plainSentinel stops redfleet's daemons. Clients then get the master's address from the sentinels.
	plainSentinel bool
	// engine is the one in the spec. nextEngine is installed for an upgrade.
	engine, nextEngine string
	config             map[string]string
	// lostAfter is empty for the default, with which a frozen master counts as busy for 30 s.
	lostAfter string
	// oldPackage starts the fleet with the previous release. spare adds a fourth node.
	oldPackage, spare bool
}

// site is one fleet with its clients.
type site struct {
	*machinetest.Fleet
	setup
	t        *testing.T
	password string
	recorder recorder
	clients  []*client
	// thinkTime is the longest pause between two operations of a client.
	thinkTime time.Duration
	// members are the three nodes that have a server.
	members []*machine.Node
	cuts    restartlog.Cuts
}

func newSite(ctx context.Context, t *testing.T, with setup) *site {
	s := &site{t: t, setup: with, recorder: recorder{current: map[dataType]*key{}}}
	options := machinetest.Options{Nodes: 3, ACLs: true, Create: func(_ string, o *machine.CreateOptions) {
		if o.Consul == machine.ConsulServer {
			o.Files["/etc/consul.d/30-deploy.json"] = deployedConsul
		}
		o.BlockDisks = map[string]int64{dataDir: diskSize, consulDir: diskSize}
		o.SmallDisks = map[string]int64{"/var/log/journal": 1 << 30} // each power cut starts a file; journald uses a tenth of this
	}}
	if s.spare {
		options.Nodes++
	}
	s.Fleet = machinetest.New(ctx, t, options)
	s.members = s.Nodes[:3]
	s.install(ctx)
	s.Join(ctx, t)
	if !s.plainSentinel {
		s.joinProxies(ctx)
	}
	s.Apply(ctx, t, s.spec(), "--yes", "--wait")
	s.password = s.Password(ctx, t)
	s.syncConsulID(ctx, s.Nodes...)
	if s.plainSentinel {
		s.runOn(ctx, s.Nodes, "systemctl", "mask", "--now", agentUnit, "redfleet-coordinator")
	}
	return s
}

func (s *site) install(ctx context.Context) {
	deb := machinetest.Package
	if s.oldPackage {
		deb = previousPackage
	}
	s.InstallPackage(ctx, s.t, deb(ctx, s.t), s.Nodes)
	for _, name := range []string{s.engine, s.nextEngine} {
		if name != "" {
			s.PutEngine(ctx, s.t, name)
		}
	}
}

func (s *site) spec() string {
	text := fmt.Sprintf("[fleet]\nname = %q\n[[group]]\nname = %q\ndurability = %q\nnodes = [%q, %q, %q]\n",
		machinetest.FleetName, machinetest.GroupName, s.durability, s.members[0].Name, s.members[1].Name, s.members[2].Name)
	if name, version, pinned := strings.Cut(s.engine, "-"); pinned {
		text += fmt.Sprintf("engine = { name = %q, version = %q }\n", name, version)
	}
	if s.lostAfter != "" {
		text += fmt.Sprintf("sentinel.lost_after = %q\n", s.lostAfter)
	}
	for name, value := range s.config {
		text += fmt.Sprintf("config.%s = %q\n", name, value)
	}
	return text
}

func without(nodes []*machine.Node, n *machine.Node) []*machine.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(other *machine.Node) bool { return other == n })
}

func (s *site) proxyNodes() []*machine.Node { return s.Nodes[:2] }

// joinProxies starts a proxy for each value of in_doubt.
func (s *site) joinProxies(ctx context.Context) {
	s.runOn(ctx, s.proxyNodes(), "sh", "-ec", `umask 077; echo "$0" >/root/management.token
redfleet proxy policy "$(hostname)" --fleet "$1" --token-file /root/management.token --create /root/proxy.token
redfleet join --proxy --proxy-token-file /root/proxy.token`, machinetest.ManagementToken, machinetest.FleetName)
	machinetest.Shell(ctx, s.t, s.Nodes[0], `sed -i '/^in_doubt/s/close/error/' /etc/redfleet/proxy.toml
grep '^in_doubt.*error' /etc/redfleet/proxy.toml; systemctl restart `+proxyUnit)
}

func (s *site) runOn(ctx context.Context, nodes []*machine.Node, argv ...string) {
	s.t.Helper()
	s.Each(s.t, nodes, func(n *machine.Node) error { return machinetest.Try(ctx, n, argv...) })
}

func (s *site) connect(n *machine.Node, port int, timeout time.Duration) *goredis.Client {
	return goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", n.Address, port), Password: s.password, Dialer: s.Lab.Dial,
		Protocol: 2, DisableIdentity: true, DialTimeout: readerTimeout, ReadTimeout: timeout,
		MaxRetries: -1, DialerRetries: 1, PoolSize: 1, PipelinePoolSize: -1})
}

// connectClient connects as an application does.
func (s *site) connectClient(via *machine.Node, timeout time.Duration) *goredis.Client {
	if !s.plainSentinel {
		return s.connect(via, machinetest.RedisPort+fleet.ProxyOffset, timeout)
	}
	o := goredis.FailoverOptions{MasterName: machinetest.GroupName, Password: s.password, SentinelPassword: s.password,
		Dialer: s.Lab.Dial, ReadTimeout: timeout, MaxRetries: -1}
	for _, n := range s.Nodes {
		o.SentinelAddrs = append(o.SentinelAddrs, fmt.Sprintf("%s:%d", n.Address, machinetest.SentinelPort))
	}
	return goredis.NewFailoverClient(&o)
}

// server returns the state of the server on a node, or the zero value if it does not reply.
func (s *site) server(ctx context.Context, n *machine.Node) insync.Server {
	conn := s.connect(n, machinetest.RedisPort, time.Second)
	defer conn.Close()
	info, err := conn.Info(ctx, "server", "replication").Result()
	if err != nil {
		return insync.Server{}
	}
	server := redis.ParseInSync(info)
	server.Note = insync.FindNote(conn.ACLUsers(ctx).Val())
	return server
}

// poll reports whether ok returns true within limit.
func poll(ctx context.Context, limit time.Duration, ok func() bool) bool {
	for start := time.Now(); !ok(); {
		if time.Since(start) > limit || ctxtime.Sleep(ctx, 100*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

func (s *site) waitFor(ctx context.Context, what string, ok func() bool) {
	s.t.Helper()
	if !poll(ctx, recoveryLimit, ok) {
		s.t.Fatalf("%s: gave up waiting for %s", time.Now().Format(time.TimeOnly), what)
	}
}

// serves returns a condition: new writes have succeeded through a proxy on one of the nodes.
func (s *site) serves(via ...*machine.Node) func() bool {
	start := time.Now()
	return func() bool { return s.recorder.writesSince(start, via) >= servingWrites }
}

// waitServingWithout waits until the other nodes have a master and accept writes.
func (s *site) waitServingWithout(ctx context.Context, lost *machine.Node) {
	s.t.Helper()
	s.waitFor(ctx, "a master other than "+lost.Name, func() bool {
		return slices.ContainsFunc(s.Others(lost), func(n *machine.Node) bool { return s.server(ctx, n).Master })
	})
	s.waitFor(ctx, "writes without "+lost.Name, s.serves(s.Others(lost)...))
}

// roles are those of a healthy fleet.
type roles struct{ master, consulLeader *machine.Node }

// waitHealthy waits until both proxies serve, and the fleet can lose any node again.
func (s *site) waitHealthy(ctx context.Context) (r roles) {
	s.t.Helper()
	first, second := s.serves(s.proxyNodes()[0]), s.serves(s.proxyNodes()[1])
	s.waitFor(ctx, "writes through the first proxy", first)
	s.waitFor(ctx, "writes through the second proxy", second)
	s.waitFor(ctx, "Consul on all nodes", func() bool { r.consulLeader = s.findConsulLeader(ctx); return r.consulLeader != nil })
	s.waitFor(ctx, "all servers to be in sync", func() bool { r.master = s.findHealthyMaster(ctx); return r.master != nil })
	return r
}

// findHealthyMaster returns the master if all servers are in sync, or nil.
func (s *site) findHealthyMaster(ctx context.Context) (master *machine.Node) {
	var records []insync.Record
	for _, n := range s.members {
		server := s.server(ctx, n)
		records = append(records, server.Note.Record)
		switch r := server.Note.Record; {
		case s.durability == fleet.Synchronous && (r.Set[n.Name] != server.RunID || !r.Equal(records[0])):
			return nil
		case server.Master && master == nil:
			master = n
		case !server.LinkUp:
			return nil
		}
	}
	return master
}
