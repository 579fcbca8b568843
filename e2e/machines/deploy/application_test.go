//go:build e2e

package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	// recoveryLimit is how long a group may take to recover from a fault on a busy host.
	recoveryLimit = 3 * time.Minute
	// writePause is a client's pause between two writes, and servingWrites the number that shows that it is served.
	writePause, servingWrites = 5 * time.Millisecond, 100
)

// application uses a group that has TLS, and a server and a proxy on each host. Its clients have go-redis's default
// timeouts and retries.
type application struct {
	*site
	group            string
	proxies, servers map[*machine.Node]*goredis.Client
}

// newApplication gets the password and a certificate with the commands that deploy prints.
func (s *site) newApplication(deployed deploy.Result, group string) *application {
	s.t.Helper()
	i := slices.IndexFunc(deployed.Groups, func(g deploy.GroupResult) bool { return g.Name == group })
	if i < 0 || !deployed.Groups[i].TLS || len(deployed.Groups[i].Proxies) != len(s.hosts) {
		s.t.Fatalf("want group %s with TLS and a proxy on each host, got %+v", group, deployed.Groups)
	}
	password := strings.TrimSpace(s.must(". shop/env; redfleet credentials show " + group))
	config := s.issueCertificate(group)
	connect := func(addresses []fleet.Addr) map[*machine.Node]*goredis.Client {
		clients := map[*machine.Node]*goredis.Client{}
		for _, a := range addresses {
			c := goredis.NewClient(&goredis.Options{Addr: a.String(), Password: password, Dialer: s.dialTLS(config, a.Host)})
			s.t.Cleanup(func() { _ = c.Close() })
			host := slices.IndexFunc(s.hosts, func(n *machine.Node) bool { return n.Address.String() == a.Host })
			clients[s.hosts[host]] = c
		}
		return clients
	}
	return &application{s, group, connect(deployed.Groups[i].Proxies), connect(deployed.Groups[i].Servers)}
}

func (s *site) issueCertificate(group string) *tls.Config {
	s.t.Helper()
	s.must(". shop/env; redfleet tls issue " + group + " app --wait")
	read := func(name string) []byte { return []byte(s.must("cat " + group + "-app/" + name)) }
	certificate, err := tls.X509KeyPair(read("cert.pem"), read("key.pem"))
	errtest.Must(s.t, err)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(read("ca.pem"))
	return config
}

// dialTLS does what go-redis does with a TLSConfig, but in the machines' network.
func (s *site) dialTLS(config *tls.Config, host string) func(context.Context, string, string) (net.Conn, error) {
	config = config.Clone()
	config.ServerName = host
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := s.Lab.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, config), nil
	}
}

// waitMaster waits until the server on one of the hosts is a master whose INFO replication contains text.
func (a *application) waitMaster(hosts []*machine.Node, text string) (master *machine.Node) {
	a.t.Helper()
	waittest.NoError(a.t, recoveryLimit, func() error {
		var seen []string
		for _, master = range hosts {
			info, err := a.servers[master].Info(a.ctx, "replication").Result()
			if strings.Contains(info, "role:master") && strings.Contains(info, text) {
				return nil
			}
			seen = append(seen, fmt.Sprintf("%s: %.200q, error %v", master.Name, info, err))
		}
		return fmt.Errorf("group %s has no master with %q:\n%s", a.group, text, strings.Join(seen, "\n"))
	})
	return master
}

// waitSuccessor waits until another server has replaced a master.
func (a *application) waitSuccessor(master *machine.Node) {
	a.t.Helper()
	a.waitMaster(without(a.hosts, master), "")
}

// waitHealthy returns the master once it has all replicas and the fleet is verified. It queries the servers first,
// because the agents' reports may predate a fault.
func (a *application) waitHealthy() *machine.Node {
	a.t.Helper()
	allReplicas := fmt.Sprint("connected_slaves:", len(a.hosts)-1)
	a.waitMaster(a.hosts, allReplicas)
	a.eventually(". shop/env; redfleet verify --wait")
	return a.waitMaster(a.hosts, allReplicas)
}

// lost returns the acknowledged writes that the group no longer has.
func (a *application) lost(acknowledged writetest.Writes) (missing writetest.Writes) {
	a.t.Helper()
	waittest.NoError(a.t, recoveryLimit, func() (err error) {
		missing, err = acknowledged.Missing(a.ctx, a.proxies[a.hosts[0]])
		return err
	})
	return missing
}

// load has a writer for each host's proxy.
type load struct {
	*application
	writers map[*machine.Node]*writetest.Writer
}

// startLoad returns once every proxy acknowledges writes.
func (a *application) startLoad() load {
	a.t.Helper()
	l := load{a, map[*machine.Node]*writetest.Writer{}}
	for n, proxy := range a.proxies {
		l.writers[n] = writetest.Start(a.t, writetest.Unique(), writePause, writetest.Set(proxy))
	}
	l.waitWrites(a.hosts)
	return l
}

// waitWrites waits until the proxies on these hosts have acknowledged more writes.
func (l load) waitWrites(hosts []*machine.Node) {
	l.t.Helper()
	for _, n := range hosts {
		l.writers[n].WaitMoreWithin(l.t, recoveryLimit, servingWrites)
	}
}

// stop returns the acknowledged writes of all writers, in the order of their replies.
func (l load) stop() (acknowledged writetest.Writes) {
	for _, w := range l.writers {
		acknowledged = append(acknowledged, w.Stop().Acknowledged...)
	}
	slices.SortFunc(acknowledged, func(a, b writetest.Write) int { return a.At.Compare(b.At) })
	return acknowledged
}

// isolate cuts a host off from the other hosts until it is healed. The clients and the laptop still reach it.
func (s *site) isolate(n *machine.Node) {
	s.t.Helper()
	for _, peer := range without(s.hosts, n) {
		errtest.Must(s.t, s.Lab.BlockOneWay(s.ctx, n, peer))
		errtest.Must(s.t, s.Lab.BlockOneWay(s.ctx, peer, n))
	}
}
