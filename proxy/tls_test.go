package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/pki/pkitest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/proxy/discovery"
	"github.com/redfleet/redfleet/proxy/poll"
	"github.com/redfleet/redfleet/proxy/relay"
)

func TestUndecryptableRouteStillRevokes(t *testing.T) {
	log, key, now := logrus.New(), errtest.Value(secret.GenerateKey()), time.Now()
	log.SetOutput(io.Discard)
	ca := errtest.Value(pki.NewAuthority(key, "shop", now))
	good := &fleet.Certificates{Authority: ca.Record, Issuer: errtest.Value(ca.NewIssuer("main", errtest.Value(key.ForProxy("main")).Recipient(), now))}
	client, _, err := errtest.Value(pki.Read(fleet.Secret{Group: "main", TLS: good})).NewClient("checkout", time.Hour, now)
	good.Clients = []fleet.ClientCertificate{errtest.Value(client, err)}
	later := good.Clone()
	later.Clients[0].Revoked = now
	later.Issuer.Key = errtest.Value(ca.NewIssuer("main", errtest.Value(secret.GenerateKey()).Recipient(), now)).Key

	g := &group{p: &proxy{key: key}, Log: log, frontend: frontend{name: "main"}, watcher: discovery.New(discovery.Options{Log: log, Changed: func() {}}, fleet.Route{})}
	g.relay = relay.New(relay.Options{Clients: &g.p.clients, Poller: errtest.Value(poll.NewEpoll()), Watcher: g.watcher, Log: log})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { g.relay.Run(ctx) })
	defer running.Wait()
	defer stop()
	follows := func(c *fleet.Certificates) error {
		route := fleet.Route{Group: "main", TLS: fleet.TLSMode{Stage: fleet.TLSOn}, Certificates: c}
		g.applyTLS(route)
		g.route = route
		return g.issuer.ServerConfig().VerifyConnection(tls.ConnectionState{PeerCertificates: errtest.Value(pki.Parse(client.PEM))})
	}
	if err := follows(good); err != nil || g.tlsProblem() != "" {
		t.Fatalf("%v, %s", err, g.tlsProblem())
	}
	var refused *pki.Refusal
	if err := follows(later); !errors.As(err, &refused) || refused.Reason != pki.Revoked || !strings.Contains(g.tlsProblem(), "redfleet key proxy") {
		t.Errorf("%v, %s", err, g.tlsProblem())
	}
	if err := follows(good); err != nil || g.tlsProblem() != "" {
		t.Errorf("with a route that can be decrypted again: %v, %s", err, g.tlsProblem())
	}
}

func TestInvalidRenewalKeepsTheCertificate(t *testing.T) {
	dir, pair := t.TempDir(), pkitest.Root(t).Leaf("redis.example.com", "")
	c := specfile.ProxyConfig{TLSCertFile: filepath.Join(dir, "tls.pem"), TLSKeyFile: filepath.Join(dir, "tls.pem")}
	var s suppliedCertificate
	for i, step := range []struct {
		text           string
		changed, fails bool
	}{{pair.Chain + pair.Key, true, false}, {pair.Chain + pair.Key, false, false}, {pair.Chain, false, true}, {pair.Chain, false, false}} {
		errtest.Must(t, os.WriteFile(c.TLSCertFile, []byte(step.text), 0o600))
		if changed, err := s.load(c); changed != step.changed || (err != nil) != step.fails || s.current.Load().Leaf == nil {
			t.Errorf("step %d: changed is %t, and the error %v", i, changed, err)
		}
	}
}
