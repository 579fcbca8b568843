//go:build long

package tls

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// issue runs `redfleet tls issue` and returns a client configuration and the certificate's path.
func (r *rig) issue(group, name string, flags ...string) (*tls.Config, string) {
	r.t.Helper()
	dir := filepath.Join(r.t.TempDir(), name)
	r.Run(append([]string{"tls", "issue", group, name, "--out", dir, "--wait"}, flags...)...)
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	ca, _ := os.ReadFile(filepath.Join(dir, "ca.pem"))
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(ca) {
		r.t.Fatalf("the files in %s: %v", dir, err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, MinVersion: tls.VersionTLS12}, filepath.Join(dir, "cert.pem")
}

// instances returns the server addresses followed by the sentinel addresses.
func (r *rig) instances() (all []string) {
	for _, port := range []string{"6379", "26379"} {
		for node := 1; node <= 3; node++ {
			all = append(all, net.JoinHostPort(r.Host(node), port))
		}
	}
	return all
}

// persistentConn is a connection that never reconnects.
type persistentConn struct {
	*tls.Conn
	in *bufio.Reader
}

func (r *rig) connect(addr string, config *tls.Config) (*persistentConn, error) {
	conn, err := (&tls.Dialer{Config: config}).DialContext(r.t.Context(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	c := &persistentConn{conn.(*tls.Conn), bufio.NewReader(conn)}
	return c, c.send("AUTH " + r.Password())
}

func (c *persistentConn) send(command string) error {
	_ = c.SetDeadline(time.Now().Add(waitLimit))
	_, _ = fmt.Fprintf(c, "%s\r\n", command)
	answer, err := c.in.ReadString('\n')
	if err == nil && answer[0] == '-' {
		err = fmt.Errorf("the answer is %s", answer)
	}
	return err
}

// countAccepting counts the instances that accept a new connection.
func (r *rig) countAccepting(config *tls.Config) (n int) {
	for _, addr := range r.instances() {
		if _, err := r.connect(addr, config); err == nil {
			n++
		}
	}
	return n
}

// TestProxyFollowsCertificatesLong connects as soon as each command has returned.
func TestProxyFollowsCertificatesLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, fleet.Sentinel, "")
	r.apply(fleet.TLSBoth, "--wait")
	proxy := r.proxyAddr()
	waittest.NoError(t, waitLimit, func() error { // apply waits for the servers, and the proxy opens its port after them
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", proxy)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	for _, name := range []string{"a", "b", "c", "d"} {
		config, _ := r.issue("main", name)
		if _, err := r.connect(proxy, config); err != nil {
			t.Errorf("the proxy refuses the new certificate %s: %v", name, err)
		}
		r.Run("tls", "revoke", "main", name, "--yes", "--wait")
		if _, err := r.connect(proxy, config); err == nil {
			t.Errorf("the proxy accepts the revoked certificate %s", name)
		}
	}
}

// undisturbed connects to addrs. check fails the test if a connection broke, a server restarted or
// a replica reconnected.
func (r *rig) undisturbed(config *tls.Config, addrs []string) (check func()) {
	r.t.Helper()
	lines := map[string]*persistentConn{}
	for _, addr := range addrs {
		c, err := r.connect(addr, config)
		if err != nil {
			r.t.Fatalf("%s: %v", addr, err)
		}
		lines[addr] = c
	}
	master, _ := r.master()
	syncs := func() (counts []string) {
		c, err := r.connect(master.String(), r.issuer().ClientConfig())
		if err == nil {
			err = c.send("INFO stats")
		}
		for text := ""; err == nil && !strings.HasPrefix(text, "sync_partial_err"); {
			if text, err = c.in.ReadString('\n'); strings.HasPrefix(text, "sync_") {
				counts = append(counts, text)
			}
		}
		errtest.Must(r.t, err)
		_ = c.Close()
		return counts
	}
	before := syncs()
	return func() {
		r.t.Helper()
		for addr, c := range lines {
			if err := c.send("PING"); err != nil {
				r.t.Fatalf("the connection to %s broke: %v", addr, err)
			}
		}
		if now := syncs(); !slices.Equal(now, before) {
			r.t.Fatalf("a replica has reconnected: %q, before %q", now, before)
		}
	}
}

// TestRenewalsLong checks that one-minute certificates are renewed without a coordinator and
// without dropping connections. REDFLEET_FULL selects 60 renewals, which take 20 minutes.
func TestRenewalsLong(t *testing.T) {
	t.Parallel()
	renewals := 4 // enough for the first certificates to expire
	if fleettest.Full() {
		renewals = 60
	}
	r := newRig(t, fleet.Sentinel, "")
	r.Run("apply", r.spec("tls = \"on\"\ncertificates = { life = \"1m\", names = [\"redis.example.com\"] }"), "--yes", "--wait")
	config, _ := r.issue("main", "checkout")
	check := r.undisturbed(config, r.instances())
	config.ServerName = "redis.example.com"
	_ = r.coordinator.Stop()
	seen, handshakes := map[string]map[string]bool{}, 0
	for until := time.Now().Add(time.Duration(renewals)*20*time.Second + waitLimit); ; time.Sleep(time.Second) {
		least := renewals
		for _, addr := range r.instances()[:3] {
			conn, err := r.connect(addr, config)
			if err != nil || time.Now().After(until) {
				t.Fatalf("%s after %d certificates: %v", addr, len(seen[addr]), err)
			}
			c := conn.ConnectionState().PeerCertificates[0]
			if _ = conn.Close(); time.Until(c.NotAfter) > time.Minute {
				t.Fatalf("the certificate of %s lives until %s", addr, c.NotAfter)
			}
			if seen[addr] == nil {
				seen[addr] = map[string]bool{}
			}
			seen[addr][pki.Fingerprint(c)], handshakes = true, handshakes+1
			least = min(least, len(seen[addr])-1)
		}
		if check(); least == renewals {
			break
		}
	}
	r.WaitServing(waitLimit)
	t.Logf("tls renewals=%d servers=3 new_connections=%d: none failed, and no open one broke", renewals, handshakes)
}

// TestCertificatesLong checks issuance, expiry, revocation and issuer rotation.
func TestCertificatesLong(t *testing.T) {
	eachEngine(t, func(t *testing.T, engine string) {
		r := newRig(t, fleet.Sentinel, engine)
		spec := r.spec("tls = \"on\"\n[[group]]\nname = \"other\"\ntopology = \"replication\"\nnodes = [\"n1\"]\nport = 6390\ntls = \"on\"\nengine = " + r.engine)
		r.Run("apply", spec, "--yes", "--wait")
		stays, file := r.issue("main", "checkout")
		check := r.undisturbed(stays, r.instances())
		ended, endedFile := r.issue("main", "brief", "--for", "1s")
		revoked, revokedFile := r.issue("main", "report")
		stranger, strangerFile := r.issue("other", "checkout")
		if n := r.countAccepting(revoked); n != 6 {
			t.Fatalf("%d instances take a new client", n)
		}
		check()

		check, fewest := r.undisturbed(stays, r.instances()[:3]), r.fewestSentinels()
		r.Run("tls", "revoke", "main", "report", "--yes", "--wait")
		r.WaitServing(waitLimit)
		r.Run("verify", "main", "--certificate", file, "--wait")
		for message, c := range map[string]struct {
			config *tls.Config
			file   string
		}{"was revoked at": {revoked, revokedFile}, "expired at": {ended, endedFile}, "belongs to another group": {stranger, strangerFile}} {
			out := r.Try("verify", "main", "--certificate", c.file, "-o", "json")
			if n := r.countAccepting(c.config); n > 0 || out.Code == 0 || !out.Contains(message) {
				t.Errorf("one that %s: %d instances take it; %s", message, n, out)
			}
		}

		old := r.issuer()
		anyPeer := old.Asking(func(*x509.Certificate) error { return nil })
		r.Run("tls", "new-issuer", "main", "--grace", "0", "--yes", "--wait")
		r.WaitServing(waitLimit)
		if gone, kept := r.countAccepting(anyPeer), r.countAccepting(stays); gone > 0 || kept != 6 {
			t.Errorf("after a new issuer %d instances take a machine with the old one, and %d the client", gone, kept)
		}
		if check(); fewest() != 2 {
			t.Errorf("%d sentinels ran at one time", fewest())
		}
		r.loadInvalidCertificates(old)
	})
}

// fewestSentinels tracks the minimum number of listening sentinels.
func (r *rig) fewestSentinels() (fewest func() int) {
	var least atomic.Int32
	var counting sync.WaitGroup
	least.Store(3)
	counting.Go(func() {
		for ; r.t.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			n := int32(0)
			for _, addr := range r.instances()[3:] {
				if c, err := net.Dial("tcp", addr); err == nil {
					n++
					_ = c.Close()
				}
			}
			least.Store(min(least.Load(), n))
		}
	})
	r.t.Cleanup(counting.Wait)
	return func() int { return int(least.Load()) }
}

// loadInvalidCertificates loads invalid certificates into a replica while its agent is stopped. verify must report
// foreign ones, and the agent must renew an expired one.
func (r *rig) loadInvalidCertificates(former *pki.Issuer) {
	r.t.Helper()
	_, master := r.master()
	node, own := master%3+1, r.issuer()
	addr := fleet.Addr{Host: r.Host(node), Port: fleet.DefaultPort}
	server := redis.Network{}.Over(r.State().Groups["main"].TLS, own.ClientConfig()).Server(addr, r.Password())
	defer server.Close()
	show := func(by *pki.Issuer, createdAt time.Time) {
		_ = r.Agents[node].Stop()
		h := pki.Holder{Kind: fleet.KindRedis, Dir: r.t.TempDir(), Hosts: []string{addr.Host}}
		trusted := filepath.Join(r.AgentConfig(node).DataDir, "redis-main-6379", pki.TrustFile)
		errtest.Must(r.t, errors.Join(by.Write(h, createdAt), server.LoadCertificate(r.t.Context(), filepath.Join(h.Dir, pki.OwnFile), trusted)))
		r.Agents[node] = r.StartAgent(node, nil)
	}
	for message, by := range map[string]*pki.Issuer{"was revoked with its issuer": former, "belongs to another group": r.issuerOf("other"), "belongs to another fleet": r.otherFleetIssuer()} {
		show(by, time.Now())
		r.WaitState("verify reports that it "+message, func(fleet.State) bool {
			out := r.Try("verify", "main", "-o", "json").Stdout
			return strings.Contains(out, fmt.Sprintf("the certificate of redis-main-6379 on n%d %s", node, message))
		})
	}
	show(own, time.Now().Add(-2*fleet.DefaultCertificateLife.Std()))
	r.Run("verify", "--wait", "--timeout", waitLimit.String())
	if _, err := r.connect(addr.String(), own.ClientConfig()); err != nil {
		r.t.Errorf("its agent has not renewed one that had ended: %v", err)
	}
}

func (r *rig) issuerOf(group string) *pki.Issuer {
	r.t.Helper()
	e, _, errGet := r.Client.Get(r.t.Context(), r.Keys.Secret(group))
	sealed, errDecode := records.Decode[fleet.Secret](e.Key, e.Value)
	issuer, err := pki.DecryptIssuer(r.Key, sealed)
	errtest.Must(r.t, errors.Join(errGet, errDecode, err))
	return issuer
}

// otherFleetIssuer returns the issuer of group main in another fleet of the same name.
func (r *rig) otherFleetIssuer() *pki.Issuer {
	r.t.Helper()
	ca, err := pki.NewAuthority(r.Key, pki.FleetName(r.Name), time.Now())
	errtest.Must(r.t, err)
	first, errNew := ca.NewIssuer("main", r.Key.Recipient(), time.Now())
	c := &fleet.Certificates{CertificatesSpec: fleet.CertificatesSpec{Life: fleet.DefaultCertificateLife}, Authority: ca.Record, Issuer: first}
	issuer, err := pki.DecryptIssuer(r.Key, fleet.Secret{Group: "main", TLS: c})
	errtest.Must(r.t, errors.Join(errNew, err))
	return issuer
}
