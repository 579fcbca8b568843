//go:build e2e

package adopt

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// built is a deployment on a fleet's machines. The first node has the master.
type built struct {
	deployment
	*machinetest.Fleet
	t *testing.T
	// ca has issued the certificates of a deployment with TLS, including app.
	ca, app pkitest.Pair
}

// instanceNames is the data of a deployment's templates.
type instanceNames struct {
	IP, Name, Unit, Conf, Mode, Runtime string
	Port                                int
}

func hostname(n *machine.Node) string { return n.Name + ".kv.example" }

func (b built) password() string {
	if b.noPassword {
		return ""
	}
	return password
}

func (b built) ports() []int {
	if b.cluster {
		return clusterPorts()
	}
	return []int{6379}
}

// host returns what the other instances call a node.
func (b built) host(n *machine.Node) string {
	if b.hostnames {
		return hostname(n)
	}
	return n.Address.String()
}

func build(ctx context.Context, t *testing.T, d deployment) built {
	t.Helper()
	b := built{deployment: d, Fleet: machinetest.New(ctx, t, machinetest.Options{}), t: t}
	if d.mutualTLS {
		b.ca = pkitest.Root(t)
		b.app = b.ca.Leaf("app", "")
	}
	t.Cleanup(func() { logJournals(t, b.Fleet) })
	for _, n := range b.Nodes {
		b.prepare(ctx, n)
	}
	for _, n := range b.servers() {
		for _, port := range b.ports() {
			b.start(ctx, n, "server", port, b.serverConf(n))
		}
	}
	if b.cluster {
		b.createCluster(ctx)
		return b
	}
	b.awaitReplicas(ctx, b.Nodes[0])
	for _, n := range b.Nodes {
		b.start(ctx, n, "sentinel", 26379, b.monitorConf(n))
	}
	if b.balanced {
		b.startHAProxy(ctx)
	}
	if b.neighbor {
		b.startNeighbors(ctx)
	}
	return b
}

// servers returns the nodes that have a server.
func (b built) servers() []*machine.Node {
	if b.witness {
		return b.Nodes[:len(b.Nodes)-1]
	}
	return b.Nodes
}

// instancesOn returns the number of the group's instances on a node.
func (b built) instancesOn(n *machine.Node) int {
	if slices.Contains(b.servers(), n) {
		return 2
	}
	return 1
}

func (b built) awaitReplicas(ctx context.Context, master *machine.Node) {
	o := &goredis.Options{Addr: master.Address.String() + ":6379", Password: b.password(), Dialer: b.dial}
	if b.defaultOff {
		o.Username, o.Password = "admin", adminPassword
	}
	c := goredis.NewClient(o)
	defer func() { _ = c.Close() }()
	waittest.For(b.t, time.Minute, "the replicas are in sync", func() bool {
		return strings.Count(c.Info(ctx, "replication").Val(), "state=online") == len(b.servers())-1
	})
}

func (b built) prepare(ctx context.Context, n *machine.Node) {
	machinetest.Shell(ctx, b.t, n, "mkdir -p /etc/redis/conf.d /opt/redis /usr/lib/redis/modules")
	for path, text := range b.files {
		errtest.Must(b.t, n.PutFile(ctx, path, []byte(text), 0o755))
	}
	if b.mutualTLS {
		own := b.ca.Leaf(hostname(n), n.Address.String())
		write(ctx, b.t, n, "/etc/redis/node.crt", own.Chain)
		write(ctx, b.t, n, "/etc/redis/node.key", own.Key)
		write(ctx, b.t, n, "/etc/redis/ca.crt", b.ca.Chain)
	}
	if b.initScripts {
		machinetest.Run(ctx, b.t, n, "cp", "/usr/bin/redis-server", "/usr/local/bin/redis-server")
	}
	if strings.Contains(b.conf, module) {
		library, err := os.ReadFile(module)
		errtest.Must(b.t, err)
		errtest.Must(b.t, n.PutFile(ctx, module, library, 0o755))
	}
	for _, other := range b.Nodes {
		machinetest.Shell(ctx, b.t, n, fmt.Sprintf("echo %s %s >>/etc/hosts", other.Address, hostname(other)))
	}
}

func (b built) serverConf(n *machine.Node) string {
	conf := "bind 0.0.0.0\nrepl-diskless-sync-delay 0\n"
	if !b.noPassword {
		conf += "requirepass " + password + "\nmasterauth " + password + "\n"
	}
	if b.hostnames {
		conf += "replica-announce-ip " + hostname(n) + "\n"
	}
	switch {
	case b.cluster:
		conf += "cluster-enabled yes\ncluster-config-file nodes.conf\ncluster-node-timeout 5000\n"
	case n != b.Nodes[0]:
		conf += "replicaof " + b.host(b.Nodes[0]) + " 6379\n"
	}
	return conf + b.conf
}

func (b built) monitorConf(n *machine.Node) string {
	conf := "bind 0.0.0.0\nprotected-mode no\n"
	if b.hostnames {
		conf += "sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\nsentinel announce-ip " + hostname(n) + "\n"
	}
	conf += "sentinel monitor mymaster " + b.host(b.Nodes[0]) + " 6379 2\nsentinel down-after-milliseconds mymaster 10000\n" +
		"sentinel failover-timeout mymaster 30000\n"
	if !b.noPassword {
		conf += "sentinel auth-pass mymaster " + password + "\n"
	}
	if b.sentinelPassword != "" {
		conf += "requirepass " + b.sentinelPassword + "\n"
	}
	return conf + b.sentinelConf
}

// start writes the files of a server or sentinel, and enables its unit.
func (b built) start(ctx context.Context, n *machine.Node, kind string, port int, conf string) {
	names := instanceNames{IP: n.Address.String(), Name: n.Name, Port: port, Unit: "redis-" + kind, Conf: "/etc/redis/redis.conf", Runtime: "redis"}
	if kind == "sentinel" {
		names.Conf, names.Mode = "/etc/redis/sentinel.conf", "--sentinel"
	}
	dir := "/var/lib/redis"
	switch {
	case b.cluster:
		names.Runtime, dir = fmt.Sprint("redis-", port), fmt.Sprint("/var/lib/redis/", port)
		names.Unit, names.Conf = fmt.Sprint("redis-server@", port), "/etc/redis/"+names.Runtime+".conf"
	case b.initScripts:
		names.Unit, names.Conf = fmt.Sprint("redis_", port), fmt.Sprintf("/etc/redis/%d.conf", port)
		dir = fmt.Sprint("/var/lib/redis/", port)
		errtest.Must(b.t, n.PutFile(ctx, "/etc/init.d/"+names.Unit, []byte(b.render(initScript, names)), 0o755))
		machinetest.Shell(ctx, b.t, n, "update-rc.d "+names.Unit+" defaults && systemctl daemon-reload")
	case b.unit != "":
		names.Unit = fmt.Sprintf("%s_%d", strings.Replace(kind, "server", "redis", 1), port)
		names.Conf = "/etc/redis/" + names.Unit + ".conf"
		write(ctx, b.t, n, "/etc/systemd/system/"+names.Unit+".service", b.render(b.unit, names))
	}
	write(ctx, b.t, n, names.Conf, b.render("port {{.Port}}\ndir "+dir+"\n"+conf, names))
	machinetest.Shell(ctx, b.t, n, fmt.Sprintf("mkdir -p %s && chown -R redis:redis /var/lib/redis /etc/redis && "+
		"systemctl enable --quiet %s && systemctl start %[2]s", dir, names.Unit)) // --now ignores an init script
}

func (b built) render(text string, names instanceNames) string {
	var out strings.Builder
	errtest.Must(b.t, template.Must(template.New("").Parse(text)).Execute(&out, names))
	return out.String()
}

// createCluster leaves the placement to redis-cli, which returns while some masters still reply CLUSTERDOWN.
func (b built) createCluster(ctx context.Context) {
	argv := []string{"redis-cli", "--cluster", "create", "--cluster-replicas", "1", "--cluster-yes"}
	if !b.noPassword {
		argv = slices.Insert(argv, 1, "--no-auth-warning", "-a", password)
	}
	for _, n := range b.Nodes {
		for _, port := range b.ports() {
			argv = append(argv, fmt.Sprintf("%s:%d", n.Address, port))
		}
	}
	machinetest.Run(ctx, b.t, b.Nodes[0], argv...)
	for _, n := range b.Nodes {
		for _, port := range b.ports() {
			c := b.Connect(b.t, n, port, b.password())
			waittest.For(b.t, time.Minute, "the cluster serves", func() bool {
				return strings.Contains(c.ClusterInfo(ctx).Val(), "cluster_state:ok")
			})
		}
	}
}

// login returns the application's credentials.
func (b built) login() (user, secret string) {
	if b.user != "" {
		return b.user, userPassword
	}
	return "", b.password()
}

func (b built) sentinelLogin() (user, secret string) {
	if b.defaultOff {
		return b.login()
	}
	return "", b.sentinelPassword
}

// application returns a client with the settings that it had before the adoption, and the library's default retries.
func (b built) application() goredis.UniversalClient { return b.clientWith(0) }

// clientWith returns such a client with the given MaxRetries.
func (b built) clientWith(retries int) goredis.UniversalClient {
	o := &goredis.UniversalOptions{MasterName: masterName, Dialer: b.dial, MaxRetries: retries}
	o.Username, o.Password = b.login()
	o.SentinelUsername, o.SentinelPassword = b.sentinelLogin()
	port := 26379
	if b.cluster {
		o.MasterName, port = "", b.ports()[0]
	}
	for _, n := range b.Nodes {
		o.Addrs = append(o.Addrs, fmt.Sprintf("%s:%d", b.host(n), port))
	}
	c := goredis.NewUniversalClient(o)
	b.t.Cleanup(func() { _ = c.Close() })
	return c
}

// dial resolves the deployment's host names, and uses its TLS settings.
func (b built) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	for _, n := range b.Nodes {
		addr = strings.Replace(addr, hostname(n), n.Address.String(), 1)
	}
	conn, err := b.Lab.Dial(ctx, network, addr)
	if err != nil || !b.mutualTLS {
		return conn, err
	}
	config := b.ca.Config(b.app)
	config.ServerName, _, _ = net.SplitHostPort(addr)
	return tls.Client(conn, config), nil
}
