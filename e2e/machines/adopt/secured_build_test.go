//go:build e2e

package adopt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const appPassword = "app-Secret.2"

// serverUsers are the users from the Redis manual, and one for the application, which is known only by its hash.
func serverUsers() string {
	return "user app on " + secret.Hash(appPassword) + " ~theirs:* +@read +@write +@connection +cluster|slots -@dangerous\n" +
		"user repl on >repl-Secret.3 +psync +replconf +ping\nuser retired off >retired-Secret.4 ~* +@all\n" +
		"user watcher on >watcher-Secret.5 allchannels +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info " +
		"+client|setname +client|kill +script|kill\n"
}

const securedSentinel = `requirepass ` + password + `
user app on >` + appPassword + ` allchannels +@connection +subscribe +sentinel|get-master-addr-by-name +sentinel|sentinels
user peer on >peer-Secret.6 allchannels +@all
sentinel sentinel-user peer
sentinel sentinel-pass peer-Secret.6
sentinel auth-user mymaster watcher
`

// hardened is a deployment with its own CA and ACL users.
type hardened struct {
	*machinetest.Fleet
	root, ca pkitest.Pair
	// app is the application's client certificate, if it needs one.
	app pkitest.Pair
}

func newHardened(ctx context.Context, t *testing.T, o machinetest.Options) *hardened {
	t.Helper()
	h := &hardened{Fleet: machinetest.New(ctx, t, o), root: pkitest.Root(t)}
	t.Cleanup(func() { logJournals(t, h.Fleet) })
	h.ca = h.root.CA("Example Issuing")
	errtest.Must(t, h.Nodes[0].PutFile(ctx, "/root/redis.password", []byte(password), 0o600))
	return h
}

// certify gives n a new certificate in stem.crt and stem.key, and returns it in PEM.
func (h *hardened) certify(ctx context.Context, t *testing.T, n *machine.Node, stem string) string {
	t.Helper()
	own := h.ca.Leaf(n.Name+".example.com", n.Address.String())
	write(ctx, t, n, stem+".key", own.Key)
	write(ctx, t, n, stem+".crt", own.Chain)
	return own.Chain
}

// tlsLines installs n's certificate, under a name that differs on each node, and returns the lines for a TLS port.
func (h *hardened) tlsLines(ctx context.Context, t *testing.T, n *machine.Node) func(port int) string {
	t.Helper()
	stem := "/etc/redis/" + n.Name
	h.certify(ctx, t, n, stem)
	write(ctx, t, n, "/etc/redis/ca.crt", h.root.Chain)
	return func(port int) string {
		return fmt.Sprintf("port 0\ntls-port %d\ntls-replication yes\ntls-cert-file %s.crt\ntls-key-file %[2]s.key\n"+
			"tls-ca-cert-file /etc/redis/ca.crt\n", port, stem)
	}
}

// buildSentinelGroup builds a group with an aclfile and client certificates on the first three nodes.
func (h *hardened) buildSentinelGroup(ctx context.Context, t *testing.T) {
	t.Helper()
	master := h.Nodes[0]
	h.app = h.ca.Leaf("app", "", x509.ExtKeyUsageClientAuth)
	for _, n := range h.Nodes[:3] {
		overTLS := h.tlsLines(ctx, t, n)
		lines := "\nbind 0.0.0.0\nrequirepass " + password + "\naclfile /etc/redis/users.acl\nmasteruser repl\nmasterauth repl-Secret.3\n" +
			"repl-diskless-sync-delay 0\n" + overTLS(6379)
		if n != master {
			lines += "replicaof " + master.Address.String() + " 6379\n"
		}
		write(ctx, t, n, "/etc/redis/extra", lines)
		write(ctx, t, n, "/etc/redis/users.acl", "user default on "+secret.Hash(password)+" ~* &* +@all\n"+serverUsers())
		write(ctx, t, n, "/etc/redis/sentinel.conf", fmt.Sprintf(sentinelConf, master.Address, "watcher-Secret.5")+securedSentinel+overTLS(26379))
		machinetest.Shell(ctx, t, n, "cd /etc/redis && cat extra >>redis.conf && rm extra && chown redis:redis * && chmod 640 * && "+
			"systemctl enable --quiet --now "+server)
	}
	waittest.For(t, time.Minute, "the replicas are online", func() bool {
		return strings.Count(h.admin(t, master, 6379).Info(ctx, "replication").Val(), "state=online") == 2
	})
	for _, n := range h.Nodes[:3] {
		machinetest.Run(ctx, t, n, "systemctl", "enable", "--quiet", "--now", sentinel)
	}
}

// dialer connects as an application does, verifying the server's address.
func (h *hardened) dialer(config *tls.Config) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := h.Lab.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		config := config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(addr)
		return tls.Client(conn, config), nil
	}
}

func (h *hardened) login(t *testing.T, config *tls.Config, n *machine.Node, port int, user, password string) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", n.Address, port), Dialer: h.dialer(config), Username: user,
		Password: password, MaxRetries: -1, Protocol: 2, DisableIdentity: true})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func (h *hardened) admin(t *testing.T, n *machine.Node, port int) *goredis.Client {
	return h.login(t, h.root.Config(h.app), n, port, "default", password)
}

// users describes what each user can do on an instance, and with which passwords.
func (h *hardened) users(ctx context.Context, t *testing.T, n *machine.Node, port int) (all []string) {
	t.Helper()
	lines, err := h.admin(t, n, port).ACLList(ctx).Result()
	errtest.Must(t, err)
	for _, line := range lines {
		words := strings.SplitN(strings.Replace(line, " +asking", "", 1), " ", 3) // agents add it in a cluster
		if u := redis.ParseUser(words[1], words[2]); !slices.Equal(u.Commands, []string{"-@all"}) {
			all = append(all, fmt.Sprint(u.Name, u.NoPass, u.Hashes, slices.Sorted(slices.Values(u.Rules()))))
		}
	}
	return all
}

// adopt installs redfleet and adopts the group.
func (h *hardened) adopt(ctx context.Context, t *testing.T, flags ...string) {
	t.Helper()
	h.Install(ctx, t)
	h.Join(ctx, t)
	waittest.NoError(t, time.Minute, func() error {
		if r := h.Redfleet(ctx, t, h.Nodes[0], "adopt", machinetest.GroupName, "--dry-run"); r.Code != 0 {
			return fmt.Errorf("the dry run: %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	if len(flags) > 0 {
		h.refused(ctx, t, "--client-cert", "adopt", machinetest.GroupName, "--password-file", "/root/redis.password", "--yes")
	}
	out := h.run(ctx, t, append([]string{"adopt", machinetest.GroupName, "--password-file", "/root/redis.password", "--yes", "--wait"}, flags...)...)
	t.Log(out)
	h.WaitServing(ctx, t)
	checkApplyChangesNothing(ctx, t, h.Fleet, out)
}

func (h *hardened) run(ctx context.Context, t *testing.T, args ...string) string {
	t.Helper()
	start := time.Now()
	out := h.MustRedfleet(ctx, t, h.Nodes[0], args...)
	t.Logf("%s took %.1f s", args[:2], time.Since(start).Seconds())
	return out
}

// refused checks that a command fails with a message that contains want.
func (h *hardened) refused(ctx context.Context, t *testing.T, want string, args ...string) {
	t.Helper()
	if r := h.Redfleet(ctx, t, h.Nodes[0], args...); r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, want) {
		t.Errorf("%s: exit status %d, want a refusal with %q:\n%s%s", args, r.Code, want, r.Stdout, r.Stderr)
	}
}

// move restarts an old unit, and waits until as many instances have moved and the group is verified.
func (h *hardened) move(ctx context.Context, t *testing.T, n *machine.Node, unit string, moved int) {
	t.Helper()
	start := time.Now()
	waittest.For(t, time.Minute, unit+" gives way at its next start", func() bool {
		return strings.Contains(machinetest.Systemctl(ctx, n, "show", "--value", "--property=DropInPaths", unit), "redfleet")
	})
	machinetest.Run(ctx, t, n, "systemctl", "restart", unit)
	waittest.For(t, time.Minute, unit+" of "+n.Name+" has moved", func() bool {
		a, err := h.TryStatus(ctx, h.Nodes[0])
		return err == nil && a.Adopted != nil && a.Adopted.Moved == moved
	})
	h.WaitServing(ctx, t)
	t.Logf("%s of %s moved in %.1f s", unit, n.Name, time.Since(start).Seconds())
}

// finishMove moves the remaining instances with a rolling restart.
func (h *hardened) finishMove(ctx context.Context, t *testing.T) {
	t.Helper()
	h.run(ctx, t, "restart", machinetest.GroupName, "--yes", "--wait", "--soak", "1s", "--deadline", "2m", "--skip-gate", hostGates)
	if a := h.WaitServing(ctx, t).Adopted; a.Moved != 6 {
		t.Fatalf("after the restart, these instances have not moved: %v", a.Waiting)
	}
}

// checkNoSecrets checks that Consul and the daemons' logs hold no password, hash or private key.
func (h *hardened) checkNoSecrets(ctx context.Context, t *testing.T) {
	t.Helper()
	text := h.records(ctx, t) + journal(ctx, t, h.Nodes[0])
	for _, hidden := range []string{"-Secret.", secret.Hash(appPassword)[1:], secret.Hash(password)[1:], "PRIVATE KEY"} {
		if at := strings.Index(text, hidden); at >= 0 {
			t.Errorf("Consul or a log contains %q after %q", hidden, text[max(0, at-200):at])
		}
	}
}

// checkClientDropped checks that no record keeps the client certificate, except encrypted in the group's secret.
func (h *hardened) checkClientDropped(ctx context.Context, t *testing.T) {
	t.Helper()
	text := h.records(ctx, t)
	if at := strings.Index(text, `"client":{`); at >= 0 || !strings.Contains(text, `"auth_clients"`) {
		t.Errorf("Consul has no adoption, or its client certificate after %q", text[max(0, at-2000):max(0, at)])
	}
}

// records returns all of Consul's keys and values.
func (h *hardened) records(ctx context.Context, t *testing.T) string {
	t.Helper()
	return machinetest.Shell(ctx, t, h.Nodes[0], "consul kv get -recurse -token "+machinetest.ManagementToken+" redfleet/")
}

// journal returns the logs of the daemons and instances, without the commands of the test.
func journal(ctx context.Context, t *testing.T, n *machine.Node) string {
	t.Helper()
	return machinetest.Run(ctx, t, n, "journalctl", "--no-pager", "--unit=redfleet-agent", "--unit=redfleet-coordinator",
		"--unit=redfleet-redis@*", "--unit=redfleet-sentinel@*", "--unit=redis-*")
}
