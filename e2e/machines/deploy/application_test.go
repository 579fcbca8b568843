//go:build e2e

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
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

// application uses a group that has a server and a proxy on each host. Its clients have go-redis's default timeouts and
// retries.
type application struct {
	*site
	group            string
	proxies, servers map[*machine.Node]*goredis.Client
}

// newApplication gives the proxies' clients what deploy tells the operator to: a user, its password and the CA. The
// servers' clients have the group's password and a certificate.
func (s *site) newApplication(deployed deploy.Result, group string) *application {
	s.t.Helper()
	i := slices.IndexFunc(deployed.Groups, func(g deploy.GroupResult) bool { return g.Name == group })
	if i < 0 || deployed.Groups[i].ClientCertificate || len(deployed.Groups[i].Proxies) != len(s.hosts) {
		s.t.Fatalf("want group %s with a proxy on each host that needs no certificate, got %+v", group, deployed.Groups)
	}
	g := deployed.Groups[i]
	var withCertificate, withCA *tls.Config
	if g.TLS {
		withCertificate = s.issueCertificate(group)
		withCA = &tls.Config{RootCAs: withCertificate.RootCAs}
	}
	connect := func(addresses []fleet.Addr, user string, config *tls.Config) map[*machine.Node]*goredis.Client {
		clients, password := map[*machine.Node]*goredis.Client{}, s.userPassword(group, user)
		for _, a := range addresses {
			c := goredis.NewClient(&goredis.Options{Addr: a.String(), Username: user, Password: password, Dialer: s.Dialer(config)})
			s.t.Cleanup(func() { _ = c.Close() })
			host := slices.IndexFunc(s.hosts, func(n *machine.Node) bool { return n.Address.String() == a.Host })
			clients[s.hosts[host]] = c
		}
		return clients
	}
	return &application{s, group, connect(g.Proxies, g.User, withCA), connect(g.Servers, "", withCertificate)}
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
