package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// A certificate is checked on any change, when renewal is due, and at least every certificateCheckInterval.
// A failed check may have blocked the loop, so the retry waits for certificateRetry.
const (
	certificateCheckInterval = time.Minute
	certificateRetry         = 5 * time.Second
)

// certificateCheck caches the last check of an instance's certificate.
type certificateCheck struct {
	key    certificateKey
	until  time.Time
	report *fleet.CertificateReport
	// unloaded is a certificate on disk that the sentinel invocation unloadedBy did not present.
	// One restart is attempted to load it.
	unloaded   *x509.Certificate
	unloadedBy string
	failure    string
}

// certificateKey is the cache key of a certificate check.
type certificateKey struct {
	trust      *pki.Trust
	invocation string
	addr       fleet.Addr
	step       int
	responds   bool
}

// checkCertificate renews the instance's certificate files, reloads them on a server, and adds the
// presented certificate to s. No progress is stored, so it is safe to interrupt.
func (a *agent) checkCertificate(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	c, issuer := &a.instances.of(g.ID).certificate, a.secrets.Of(g).Issuer
	if issuer == nil || !g.TLS.Certified() || g.Assigned != fleet.Running || s.Facts.Identity != g.GroupID || s.Unmoved {
		*c = certificateCheck{}
		return
	}
	now := certificateKey{issuer.Trust(), s.Facts.Unit.Invocation, g.Addr, g.TLS.Step, s.Info != nil || s.Sentinel != nil}
	if c.key != now || !a.now().Before(c.until) {
		*c = a.renewCertificate(ctx, apply.Target{Goal: g, Password: a.secrets.Of(g).Shown, Issuer: issuer}, *s, *c)
		c.key = now
	}
	s.Facts.Certificate = c.report
}

func (a *agent) renewCertificate(
	ctx context.Context, t apply.Target, s observe.Seen, was certificateCheck,
) certificateCheck {
	trust, holder := t.Issuer.Trust(), a.applier.Holder(t.Goal)
	holder.Loaded = a.loadedVersion(ctx, t, &s)
	err := a.applier.Certify(ctx, t)
	shown, unseen := a.presentedCertificate(ctx, t, s)
	if err == nil && shown != nil && t.Goal.Kind == fleet.KindRedis && trust.Due(holder, shown, a.now()) {
		t.Redis, _ = a.observer.Connections(t.Goal.ID)
		if s.Info == nil { // for example, the certificate expired while the agent was down
			t.Redis = a.overTLS(t.Goal, t.Issuer.RenewingConfig()).Server(t.Goal.Addr, t.Password.Reveal())
			defer t.Redis.Close()
		}
		if err = a.applier.LoadCertificate(ctx, t); err == nil {
			a.recordLoaded(ctx, t, &s)
			holder.Loaded = s.Facts.Memory.Loaded
			if trust.DroppedSiteIssuer(shown) {
				err = a.applier.EndSiteConnections(ctx, t)
			}
			shown, unseen = a.presentedCertificate(ctx, t, s)
		}
	}
	c := certificateCheck{until: a.now().Add(certificateRetry), unloaded: was.unloaded, unloadedBy: was.unloadedBy}
	stored := trust.Filed(holder, a.now())
	if err == nil && unseen == nil && stored != nil {
		c.until = a.nextRenewal(stored, shown)
	}
	if err != nil {
		c.failure = err.Error()
		if c.failure != was.failure {
			a.log.WithError(err).WithField("instance", t.Goal.ID).Warn("cannot renew the certificate; retrying")
		}
	}
	if shown == nil {
		return c
	}
	c.report = trust.Report(holder, shown, a.now())
	switch {
	case err != nil:
		c.report.Has, c.report.Problem = pki.Version(shown), c.failure
	case !c.report.Due || t.Goal.Kind != fleet.KindSentinel:
		c.unloaded = nil // a supplied certificate can be due again, for a change of trust
	case !stored.Equal(c.unloaded):
		c.unloaded, c.unloadedBy = stored, s.Facts.Unit.Invocation
	case c.unloadedBy != s.Facts.Unit.Invocation:
		c.report.Problem = "it was restarted but does not present the certificate in its directory; check its tls-cert-file"
	}
	return c
}

func (a *agent) nextRenewal(certificates ...*x509.Certificate) time.Time {
	wait := certificateCheckInterval
	for _, c := range certificates {
		if c != nil && pki.RenewAt(c).After(a.now()) {
			wait = min(wait, pki.RenewAt(c).Sub(a.now()))
		}
	}
	return a.now().Add(wait)
}

// presentedCertificate returns the certificate that an instance presents, or nil if it is down or uses
// plaintext.
func (a *agent) presentedCertificate(ctx context.Context, t apply.Target, s observe.Seen) (*x509.Certificate, error) {
	if s.Facts.Unit.State != fleet.UnitActive || t.Goal.Kind == fleet.KindSentinel && !t.Goal.TLS.Switched() {
		return nil, nil
	}
	return a.overTLS(t.Goal, t.Issuer.Asking(func(*x509.Certificate) error { return nil })).Certificate(ctx, t.Goal.Addr)
}

// overTLS returns a network that uses TLS even at the stage where the second port is still unused.
func (a *agent) overTLS(g fleet.InstanceGoal, config *tls.Config) redis.Network {
	if !g.TLS.Secure() {
		g.TLS.Stage = fleet.TLSBoth
	}
	return redis.Network{Dialer: a.outside.Network}.Over(g.TLS, config)
}
