//go:build e2e

package adopt

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestAdoptSecured adopts a Sentinel group with TLS and ACL users under a writing application, whose password, CA file
// and certificate never change. It moves the instances, adds a node, and ends with credentials that redfleet manages.
func TestAdoptSecured(t *testing.T) {
	t.Parallel()
	ctx := machinetest.Context(t, 8*time.Minute)
	h := newHardened(ctx, t, machinetest.Options{Nodes: 4, ACLs: true})
	n1, n2, n4 := h.Nodes[0], h.Nodes[1], h.Nodes[3]
	h.buildSentinelGroup(ctx, t)
	had := map[int][]string{6379: h.users(ctx, t, n1, 6379), 26379: h.users(ctx, t, n1, 26379)}
	sameUsers := func(n *machine.Node, port int) {
		if d := cmp.Diff(had[port], h.users(ctx, t, n, port)); d != "" {
			t.Errorf("the users on %s:%d (-before +after):\n%s", n.Name, port, d)
		}
	}
	app := startApp(ctx, t, goredis.NewFailoverClient(&goredis.FailoverOptions{
		MasterName: masterName, SentinelAddrs: []string{n1.Address.String() + ":26379", n2.Address.String() + ":26379"},
		Username: "app", Password: appPassword, SentinelUsername: "app", SentinelPassword: appPassword,
		Dialer: h.dialer(h.root.Config(h.app)), MaxRetries: -1, DialerRetries: 1, PoolSize: 10000,
	}))
	before := machinetest.Units(ctx, t, h.Nodes[:3], server, sentinel)
	h.adopt(ctx, t, "--client-cert", "/etc/redis/n1.crt", "--client-key", "/etc/redis/n1.key")
	machinetest.SameRuns(t, before, machinetest.Units(ctx, t, h.Nodes[:3], server, sentinel))
	h.checkUnmoved(ctx, t)
	h.checkClientDropped(ctx, t)

	h.move(ctx, t, n2, server, 1)
	h.move(ctx, t, n2, sentinel, 2)
	if failed := app.failures(); len(failed) > 0 {
		t.Errorf("%d writes failed before the master changed, the first with: %v", len(failed), failed[0])
	}
	h.run(ctx, t, "failover", machinetest.GroupName, "--to", "n2", "--yes") // unmoved instances now follow a moved one
	app.waitWrites(t)
	h.finishMove(ctx, t)
	for _, n := range h.Nodes[:3] {
		sameUsers(n, 6379)
		sameUsers(n, 26379)
	}
	h.addNode(ctx, t, n4)
	sameUsers(n4, 6379)
	h.run(ctx, t, "failover", machinetest.GroupName, "--to", "n4", "--yes")
	app.waitWrites(t)
	h.checkNoSecrets(ctx, t)

	h.useFleetCA(ctx, t)
	app.check(ctx, t)
	h.revokeAdoptedCA(ctx, t)
}

// checkUnmoved checks that a backup works, and that changes which unmoved instances would miss are refused.
func (h *hardened) checkUnmoved(ctx context.Context, t *testing.T) {
	t.Helper()
	n1 := h.Nodes[0]
	if r := h.Redfleet(ctx, t, n1, "cli", machinetest.GroupName, "--", "PING"); !strings.Contains(r.Stdout, "PONG") {
		t.Errorf("redfleet cli: %s%s", r.Stdout, r.Stderr)
	}
	machinetest.Run(ctx, t, n1, "mkdir", "/root/backups", "/root/spool")
	if r := h.Redfleet(ctx, t, n1, "backup", machinetest.GroupName, "--to", "/root/backups", "--spool", "/root/spool"); r.Code != 0 {
		t.Errorf("redfleet backup: %s%s", r.Stdout, r.Stderr)
	}
	machinetest.Shell(ctx, t, n1, `cd /root && grep -v '^tls = ' fleet.toml >plain.toml && sed '/^\[\[group.user/,/^$/d' fleet.toml >open.toml`)
	h.refused(ctx, t, "have moved", "apply", "/root/plain.toml", "--yes")
	h.refused(ctx, t, "have moved", "apply", "/root/open.toml", "--yes")
	h.refused(ctx, t, "still runs on", "tls", "issue", machinetest.GroupName, "early", "--out", "/root/early")
	h.refused(ctx, t, "only hashes", "credentials", "show", machinetest.GroupName, "--user", "app")
}

// addNode checks that a server on a new node waits for the operator's certificate.
func (h *hardened) addNode(ctx context.Context, t *testing.T, n *machine.Node) {
	t.Helper()
	machinetest.Shell(ctx, t, h.Nodes[0], `sed -i '0,/"n3"\]/s//"n3", "`+n.Name+`"]/' /root/fleet.toml`)
	h.run(ctx, t, "apply", "/root/fleet.toml", "--yes")
	waittest.For(t, time.Minute, "the log of "+n.Name+" names the missing certificate", func() bool {
		return strings.Contains(journal(ctx, t, n), "/etc/redfleet/tls/main.crt")
	})
	t.Log(h.Redfleet(ctx, t, h.Nodes[0], "status").Stdout)
	machinetest.Run(ctx, t, n, "mkdir", "-p", "/etc/redfleet/tls")
	h.certify(ctx, t, n, "/etc/redfleet/tls/main")
	waittest.For(t, time.Minute, n.Name+" replicates", func() bool {
		a, err := h.TryStatus(ctx, h.Nodes[0])
		return err == nil && len(a.Replicas) == 3
	})
	h.WaitServing(ctx, t)
}

// useFleetCA switches to certificates that redfleet issues under the operator's root.
func (h *hardened) useFleetCA(ctx context.Context, t *testing.T) {
	t.Helper()
	ca := h.root.CA("Example redfleet")
	write(ctx, t, h.Nodes[0], "/root/ca.crt", ca.Chain+h.root.Chain)
	errtest.Must(t, h.Nodes[0].PutFile(ctx, "/root/ca.key", []byte(ca.Key), 0o600))
	h.refused(ctx, t, "tls new-issuer", "tls", "revoke", machinetest.GroupName, fleet.AdoptedCA, "--yes")
	h.run(ctx, t, "tls", "use-ca", "/root/ca.crt", "/root/ca.key", "--yes", "--wait")
	h.run(ctx, t, "tls", "new-issuer", machinetest.GroupName, "--grace", "0s", "--yes", "--wait")
	h.WaitServing(ctx, t)
	for _, port := range []int{6379, 26379} {
		config := h.root.Config(h.app)
		config.VerifyConnection = wantIssued
		if err := h.login(t, config, h.Nodes[2], port, "app", appPassword).Ping(ctx).Err(); err != nil {
			t.Errorf("the application at port %d: %v", port, err)
		}
	}
}

// revokeAdoptedCA checks that only issued client certificates work afterwards.
func (h *hardened) revokeAdoptedCA(ctx context.Context, t *testing.T) {
	t.Helper()
	n1 := h.Nodes[0]
	h.run(ctx, t, "tls", "issue", machinetest.GroupName, "app", "--out", "/root/app", "--wait")
	h.run(ctx, t, "tls", "revoke", machinetest.GroupName, fleet.AdoptedCA, "--yes", "--wait")
	issued := pkitest.Pair{Chain: machinetest.Run(ctx, t, n1, "cat", "/root/app/cert.pem"), Key: machinetest.Run(ctx, t, n1, "cat", "/root/app/key.pem")}
	for _, port := range []int{6379, 26379} {
		if err := h.login(t, h.root.Config(issued), n1, port, "app", appPassword).Ping(ctx).Err(); err != nil {
			t.Errorf("the issued certificate at port %d: %v", port, err)
		}
		if h.login(t, h.root.Config(h.app), n1, port, "app", appPassword).Ping(ctx).Err() == nil {
			t.Errorf("port %d still accepts the old CA", port)
		}
	}
	h.WaitServing(ctx, t)
}

// TestAdoptSecuredCluster adopts a cluster with users in redis.conf and clients without certificates, and moves it. It
// then recovers the records, renews a certificate, enables internal users for a proxy and rotates a hashed password.
func TestAdoptSecuredCluster(t *testing.T) {
	t.Parallel()
	ctx := machinetest.Context(t, 8*time.Minute)
	h := newHardened(ctx, t, machinetest.Options{}) // without ACLs, whose tokens would be deleted with Consul's data
	n1, n2 := h.Nodes[0], h.Nodes[1]
	h.buildCluster(ctx, t)
	had := h.users(ctx, t, n1, 7000)
	app := startApp(ctx, t, goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: []string{n1.Address.String() + ":7000", n2.Address.String() + ":7000"},
		Username: "app", Password: appPassword, Dialer: h.dialer(h.root.Config(h.app))}))
	h.adopt(ctx, t)
	h.move(ctx, t, n1, clusterUnit(7001), 1)
	h.finishMove(ctx, t)
	for _, port := range clusterPorts() {
		for _, n := range h.Nodes {
			if d := cmp.Diff(had, h.users(ctx, t, n, port)); d != "" {
				t.Errorf("the users on %s:%d (-before +after):\n%s", n.Name, port, d)
			}
		}
	}
	if failed := app.failures(); len(failed) > 0 {
		t.Errorf("%d writes failed during the move, the first with: %v", len(failed), failed[0])
	}
	app.check(ctx, t)
	h.checkNoSecrets(ctx, t)

	h.recoverRecords(ctx, t)
	h.checkRenewal(ctx, t, n2, 7000)
	machinetest.Shell(ctx, t, n1, "sed -i /^own_users/d /root/fleet.toml")
	h.run(ctx, t, "apply", "/root/fleet.toml", "--yes", "--wait")
	h.run(ctx, t, "join", "--proxy", "--key", "/root/fleet.key", "--ignore", "hugepages")
	fleetCA := pkitest.Pair{Chain: h.run(ctx, t, "tls", "ca")}.Config(pkitest.Pair{})
	waittest.NoError(t, waittest.Limit, func() error {
		return h.login(t, fleetCA, n1, 7000+fleet.ProxyOffset, "app", appPassword).Get(ctx, "theirs:0").Err()
	})

	h.run(ctx, t, "credentials", "rotate", machinetest.GroupName, "--user", "app", "--grace", "1h", "--yes", "--wait")
	next := strings.TrimSpace(h.run(ctx, t, "credentials", "show", machinetest.GroupName, "--user", "app"))
	ping := func(password string) error {
		return h.login(t, h.root.Config(h.app), n2, 7000, "app", password).Ping(ctx).Err()
	}
	if err := errors.Join(ping(appPassword), ping(next)); err != nil {
		t.Errorf("during the grace period: %v", err)
	}
	h.run(ctx, t, "credentials", "finish", machinetest.GroupName, "--user", "app", "--yes", "--wait")
	if old, err := ping(appPassword), ping(next); old == nil || err != nil {
		t.Errorf("after the rotation the old password gives %v, and the new one %v", old, err)
	}
	h.WaitServing(ctx, t)
}

func (h *hardened) buildCluster(ctx context.Context, t *testing.T) {
	t.Helper()
	var addrs []string
	for _, n := range h.Nodes {
		overTLS := h.tlsLines(ctx, t, n)
		for _, port := range clusterPorts() {
			write(ctx, t, n, fmt.Sprintf("/etc/redis/redis-%d.conf", port), fmt.Sprintf(clusterConf, port, password)+serverUsers()+
				"masteruser repl\nmasterauth repl-Secret.3\ntls-cluster yes\ntls-auth-clients no\n"+overTLS(port))
			machinetest.Shell(ctx, t, n, fmt.Sprintf("chown redis:redis /etc/redis/* && install -d -o redis -g redis /var/lib/redis/%d && "+
				"systemctl enable --quiet --now %s", port, clusterUnit(port)))
		}
		addrs = append(addrs, n.Address.String()+":7000")
	}
	machinetest.Run(ctx, t, h.Nodes[0], slices.Concat([]string{"redis-cli", "--tls", "--cacert", "/etc/redis/ca.crt", "-a", password,
		"--no-auth-warning", "--cluster-yes", "--cluster", "create"}, addrs)...)
	for i, n := range h.Nodes {
		master, replica := h.Nodes[(i+1)%3], h.admin(t, n, 7001)
		id, err := h.admin(t, master, 7000).ClusterMyID(ctx).Result()
		errtest.Must(t, errors.Join(err, replica.ClusterMeet(ctx, master.Address.String(), "7000").Err()))
		waittest.NoError(t, time.Minute, func() error { return replica.ClusterReplicate(ctx, id).Err() })
	}
	for _, n := range h.Nodes {
		waittest.For(t, time.Minute, "the cluster serves", func() bool {
			return strings.Contains(h.admin(t, n, 7000).ClusterInfo(ctx).Val(), "cluster_state:ok")
		})
	}
}

// recoverRecords deletes Consul's data and recovers the fleet, whose spec must then match the file.
func (h *hardened) recoverRecords(ctx context.Context, t *testing.T) {
	t.Helper()
	errtest.Must(t, machinetest.StopConsul(ctx, h.Nodes))
	h.Each(t, h.Nodes, func(n *machine.Node) error {
		return machinetest.Try(ctx, n, "find", "/var/lib/consul", "-mindepth", "1", "-delete")
	})
	errtest.Must(t, machinetest.StartConsul(ctx, h.Nodes))
	waittest.NoError(t, time.Minute, func() error {
		return machinetest.Try(ctx, h.Nodes[0], "redfleet", "recover", "--fleet", machinetest.FleetName, "--yes")
	})
	h.WaitServing(ctx, t)
}

// checkRenewal checks that a server presents a renewed certificate from the operator's files.
func (h *hardened) checkRenewal(ctx context.Context, t *testing.T, n *machine.Node, port int) {
	t.Helper()
	renewed := h.certify(ctx, t, n, "/etc/redis/"+n.Name)
	machinetest.Run(ctx, t, n, "systemctl", "restart", "redfleet-agent") // instead of waiting for its next check
	config := h.root.Config(h.app)
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if !strings.HasPrefix(renewed, pki.PEM(s.PeerCertificates[0])) {
			return errors.New("it presents the old certificate")
		}
		return nil
	}
	waittest.NoError(t, waittest.Limit, func() error { return h.login(t, config, n, port, "app", appPassword).Ping(ctx).Err() })
	h.WaitServing(ctx, t)
}

func wantIssued(s tls.ConnectionState) error {
	if c := s.PeerCertificates[0]; pki.Version(c) == 0 || c.VerifyHostname("n3.example.com") != nil {
		return fmt.Errorf("the certificate %q is for %q", c.Subject, c.DNSNames)
	}
	return nil
}

// writingApp writes continuously through one client.
type writingApp struct {
	client goredis.UniversalClient
	stop   func()

	mu      sync.Mutex
	written []int
	failed  []error
}

func startApp(ctx context.Context, t *testing.T, c goredis.UniversalClient) *writingApp {
	t.Helper()
	waittest.NoError(t, time.Minute, func() error { return c.Set(ctx, "theirs:0", 0, 0).Err() })
	running, cancel := context.WithCancel(ctx)
	var writer sync.WaitGroup
	a := &writingApp{client: c, stop: func() { cancel(); writer.Wait() }}
	t.Cleanup(func() { a.stop(); _ = c.Close() })
	writer.Go(func() {
		for i := 1; running.Err() == nil; i++ {
			err := c.Set(ctx, "theirs:"+strconv.Itoa(i), i, 0).Err()
			a.mu.Lock()
			if err == nil {
				a.written = append(a.written, i)
			} else {
				a.failed = append(a.failed, err)
			}
			a.mu.Unlock()
			time.Sleep(20 * time.Millisecond)
		}
	})
	return a
}

func (a *writingApp) failures() []error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.failed)
}

func (a *writingApp) waitWrites(t *testing.T) {
	t.Helper()
	count := func() int {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.written)
	}
	want := count() + 10
	waittest.For(t, time.Minute, "the application writes", func() bool { return count() >= want })
}

// check stops the application, which must have lost no write and never been refused for its credentials.
func (a *writingApp) check(ctx context.Context, t *testing.T) {
	t.Helper()
	a.waitWrites(t)
	a.stop()
	t.Logf("%d writes were acknowledged, and %d failed", len(a.written), len(a.failed))
	refused := regexp.MustCompile(`NOAUTH|WRONGPASS|NOPERM|certificate`)
	if i := slices.IndexFunc(a.failed, func(err error) bool { return refused.MatchString(err.Error()) }); i >= 0 {
		t.Errorf("the application was refused: %v", a.failed[i])
	}
	replies, _ := a.client.Pipelined(ctx, func(p goredis.Pipeliner) error { // each reply has its own error
		for _, i := range a.written {
			p.Get(ctx, "theirs:"+strconv.Itoa(i))
		}
		return nil
	})
	if i := slices.IndexFunc(replies, func(r goredis.Cmder) bool { return r.Err() != nil }); i >= 0 {
		t.Errorf("an acknowledged write is lost: %v", replies[i])
	}
}
