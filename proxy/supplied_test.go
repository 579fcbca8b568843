package proxy_test

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

func TestSuppliedCertificate(t *testing.T) {
	t.Parallel()
	s, dir, ca := newSite(t), t.TempDir(), pkitest.Root(t)
	config := s.config("p1")
	keyFile, groupClient := s.addCertificates()
	config.KeyFile, config.TLSCertFile, config.TLSKeyFile = keyFile, filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	config.OptionalClientCerts, config.TLSNames, config.BalancerHost = true, []string{"shop"}, "redis.example.com"
	config.BalancerPort, config.BalancerReadPort = redistest.FreePort(t, proxytest.Host), redistest.FreePort(t, proxytest.Host)
	write := func(chain, key string) {
		for path, text := range map[string]string{config.TLSCertFile: chain, config.TLSKeyFile: key} {
			errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
		}
	}
	login := func(client *tls.Config, name string) (reply string, names []string) {
		client = client.Clone()
		client.ServerName = name
		c := proxytest.Connect(t, fmt.Sprint(config.Address, ":", config.BalancerPort)).Secure(client)
		defer c.Close()
		if reply = c.Do("AUTH " + proxytest.Password); reply == "+OK" {
			names = c.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].DNSNames
		}
		return reply, names
	}
	first := ca.Leaf(config.BalancerHost, proxytest.Host)
	write(first.Chain, ca.Key)
	if err := proxy.Check(config); !strings.Contains(fmt.Sprint(err), "does not match") {
		t.Errorf("with the wrong key: %v", err)
	}
	write(first.Chain, first.Key)
	s.run(config, nil)
	s.awaitReady(config)

	for _, name := range []string{config.BalancerHost, proxytest.Host} { // an address is not sent in the handshake
		if reply, _ := login(ca.Config(pkitest.Pair{}), name); reply != "+OK" {
			t.Errorf("a client of %s without a certificate got %s", name, reply)
		}
	}
	if reply, names := login(groupClient, "shop"); !strings.Contains(fmt.Sprint(names), " shop ") {
		t.Errorf("a client of an internal name got %s and a certificate for %v", reply, names)
	}

	next := pkitest.Root(t)
	renewed := next.Leaf(config.BalancerHost, "")
	write(renewed.Chain, renewed.Key)
	waittest.For(t, waittest.Limit, "the renewed certificate is presented", func() bool {
		reply, _ := login(next.Config(pkitest.Pair{}), config.BalancerHost)
		return reply == "+OK"
	})
}

func TestSuppliedCertificateByPort(t *testing.T) {
	t.Parallel()
	s, ca, file := newSite(t), pkitest.Root(t), filepath.Join(t.TempDir(), "tls.pem")
	config, public := s.config("p1"), ca.Config(pkitest.Pair{})
	keyFile, groupClient := s.addCertificates()
	config.KeyFile, config.TLSCertFile, config.TLSKeyFile = keyFile, file, file
	config.OptionalClientCerts, config.TLSCertBalancerOnly, config.BalancerHost = true, true, "redis.example.com"
	config.BalancerPort, config.BalancerReadPort = redistest.FreePort(t, proxytest.Host), redistest.FreePort(t, proxytest.Host)
	leaf := ca.Leaf(config.BalancerHost, proxytest.Host)
	errtest.Must(t, os.WriteFile(file, []byte(leaf.Chain+leaf.Key), 0o600))
	s.run(config, nil)
	s.awaitReady(config)

	for port, client := range map[int]*tls.Config{config.BalancerPort: public, config.BalancerReadPort: public,
		config.Group["main"].Port: groupClient, config.Group["main"].ReadPort: groupClient} {
		for _, name := range []string{config.BalancerHost, proxytest.Host} { // an address is not sent in the handshake
			client = client.Clone()
			client.ServerName = name
			conn, err := tls.Dial("tcp", fmt.Sprint(config.Address, ":", port), client)
			if err != nil {
				t.Fatalf("a client of %s on port %d: %v", name, port, err)
			}
			_ = conn.Close()
		}
	}
}
