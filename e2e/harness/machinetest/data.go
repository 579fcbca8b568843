package machinetest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// unsynced is how many acknowledged writes asynchronous replication may lose when the master loses
// power.
const unsynced = 20

// server returns a client for the node's server.
func (f *Fleet) server(n *machine.Node, password string) *goredis.Client {
	return goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", n.Address, RedisPort), Password: password,
		Dialer: f.Lab.Dial, DialTimeout: time.Second, MaxRetries: -1})
}

// Connect returns a client for one instance, without retries. It is closed when the test ends.
func (f *Fleet) Connect(t testing.TB, n *machine.Node, port int, password string) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s:%d", n.Address, port), Password: password, Dialer: f.Lab.Dial, MaxRetries: -1})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// ConnectTLS is like Connect, for a client that trusts the CA in PEM format and has no certificate of its own.
func (f *Fleet) ConnectTLS(t testing.TB, n *machine.Node, port int, password, ca string) *goredis.Client {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(ca))
	c := goredis.NewClient(&goredis.Options{
		Addr: fmt.Sprintf("%s:%d", n.Address, port), Password: password, Dialer: f.Dialer(config), MaxRetries: -1,
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Dialer does what go-redis does with a TLSConfig, which may be nil, but in the machines' network.
func (f *Fleet) Dialer(config *tls.Config) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := f.Lab.Dial(ctx, network, address)
		if err != nil || config == nil {
			return conn, err
		}
		named := config.Clone()
		named.ServerName, _, _ = net.SplitHostPort(address)
		return tls.Client(conn, named), nil
	}
}

// WaitReplicated queries the servers directly and waits until there is one master, with all others connected
// to it under the same replication ID.
func (f *Fleet) WaitReplicated(ctx context.Context, t testing.TB) {
	t.Helper()
	password := f.Password(ctx, t)
	waittest.NoError(t, ServingLimit, func() error { return f.checkReplication(ctx, password) })
}

// checkReplication returns why the condition of WaitReplicated is not met, or nil.
func (f *Fleet) checkReplication(ctx context.Context, password string) error {
	var masters, lineages []string
	following := map[string]string{}
	for _, n := range f.Nodes {
		role, lineage, err := f.role(ctx, n, password)
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", n.Name, err)
		case role[0] == "master":
			masters = append(masters, n.Address.String())
		case len(role) < 4 || role[3] != "connected":
			return fmt.Errorf("%s has no link to its master: %v", n.Name, role)
		default:
			following[n.Name] = role[1]
		}
		if len(lineages) == 0 || lineages[0] != lineage {
			lineages = append(lineages, lineage)
		}
	}
	if len(masters) != 1 || len(lineages) != 1 {
		return fmt.Errorf("there are %d masters (%s) and %d lineages", len(masters), strings.Join(masters, ", "), len(lineages))
	}
	for name, master := range following {
		if master != masters[0] {
			return fmt.Errorf("%s follows %s, and the master is %s", name, master, masters[0])
		}
	}
	return nil
}

// role returns the ROLE reply and the replication ID.
func (f *Fleet) role(ctx context.Context, n *machine.Node, password string) (words []string, lineage string, err error) {
	server := f.server(n, password)
	defer func() { _ = server.Close() }()
	reply, err := server.Do(ctx, "ROLE").Slice()
	if err != nil {
		return nil, "", err
	}
	for _, word := range reply {
		words = append(words, fmt.Sprint(word))
	}
	text, err := server.Info(ctx, "replication").Result()
	if err != nil {
		return nil, "", err
	}
	_, rest, _ := strings.Cut(text, "master_replid:")
	lineage, _, _ = strings.Cut(rest, "\r\n")
	return words, lineage, nil
}

// Engine returns the name and version of the node's server, ignoring the Redis version that Valkey
// also reports (hazard E1).
func (f *Fleet) Engine(ctx context.Context, t testing.TB, n *machine.Node) (name, version string) {
	t.Helper()
	server := f.server(n, f.Password(ctx, t))
	defer func() { _ = server.Close() }()
	text, err := server.Info(ctx, "server").Result()
	errtest.Must(t, err)
	fields := map[string]string{}
	for line := range strings.SplitSeq(text, "\r\n") {
		key, value, _ := strings.Cut(line, ":")
		fields[key] = value
	}
	if version, ok := fields["valkey_version"]; ok {
		return "valkey", version
	}
	return "redis", fields["redis_version"]
}

// CheckWrites checks that every server has all acknowledged writes.
func (f *Fleet) CheckWrites(ctx context.Context, t testing.TB, w writetest.Result) {
	t.Helper()
	f.checkWritesUpTo(ctx, t, w, math.MaxInt)
}

// checkWritesUpTo is like CheckWrites, but a few writes numbered above safe may be missing, since the master may
// have died before replicating them.
func (f *Fleet) checkWritesUpTo(ctx context.Context, t testing.TB, w writetest.Result, safe int) {
	t.Helper()
	password := f.Password(ctx, t)
	for _, n := range f.Nodes {
		waittest.NoError(t, waittest.Limit, func() error { return f.missingWrites(ctx, n, password, w, safe) })
	}
}

// missingWrites describes the node's lost writes, or returns nil if keeps tolerates them.
func (f *Fleet) missingWrites(ctx context.Context, n *machine.Node, password string, w writetest.Result, safe int) error {
	server := f.server(n, password)
	defer func() { _ = server.Close() }()
	lost, err := w.Acknowledged.Missing(ctx, server)
	switch {
	case err != nil:
		return fmt.Errorf("looking for %d writes on %s: %w", len(w.Acknowledged), n.Name, err)
	case len(lost) > unsynced, len(lost) > 0 && lost[0].Number <= safe:
		return fmt.Errorf("%s has lost %d of %d acknowledged writes, from number %d on", n.Name, len(lost), len(w.Acknowledged), lost[0].Number)
	}
	return nil
}
