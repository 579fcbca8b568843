package agent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/pki"
	"github.com/redfleet/redfleet/internal/redis"
)

// What an instance shows is looked at when anything changes or is due, and else each certificateLook; after a
// failure, which may have held the loop up, each certificateAgain.
const (
	certificateLook  = time.Minute
	certificateAgain = 5 * time.Second
)

// certificate is the last look at an instance's.
type certificate struct {
	of     certificateCase
	until  time.Time
	report *fleet.CertificateReport
	// unloaded is a certificate in a sentinel's folder that its process unloadedBy did not show. One restart is tried for it.
	unloaded   *x509.Certificate
	unloadedBy string
	failure    string
}

// certificateCase is what such a look holds for.
type certificateCase struct {
	trust      *pki.Trust
	invocation string
	addr       fleet.Addr
	step       int
	answers    bool
}

// seeCertificate keeps the instance's files fresh, has a server take them, and adds to a look what it shows.
// That is the only record of it, so a cut anywhere leaves nothing to mend.
func (a *agent) seeCertificate(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	issuer := a.passwords[g.GroupID].Issuer
	if issuer == nil || !g.TLS.Certified() || g.Assigned != fleet.Running || s.Facts.Identity != g.GroupID || s.Unmoved {
		delete(a.certificates, g.ID)
		return
	}
	now := certificateCase{issuer.Trust(), s.Facts.Unit.Invocation, g.Addr, g.TLS.Step, s.Info != nil || s.Sentinel != nil}
	c := a.certificates[g.ID]
	if c.of != now || !a.now().Before(c.until) {
		c = a.renew(ctx, apply.Target{Goal: g, Password: a.passwords[g.GroupID].Shown, Issuer: issuer}, *s, c)
		c.of = now
		a.certificates[g.ID] = c
	}
	s.Facts.Certificate = c.report
}

func (a *agent) renew(ctx context.Context, t apply.Target, s observe.Seen, was certificate) certificate {
	trust, holder := t.Issuer.Trust(), a.applier.Holder(t.Goal)
	err := a.applier.Certify(ctx, t)
	shown, unseen := a.shownBy(ctx, t, s)
	if err == nil && shown != nil && t.Goal.Kind == fleet.KindRedis && trust.Due(holder, shown, a.now()) {
		t.Redis, _ = a.observer.Connections(t.Goal.ID)
		if s.Info == nil { // as when its certificate ended while this agent was away
			t.Redis = a.overTLS(t.Goal, t.Issuer.RenewingConfig()).Server(t.Goal.Addr, t.Password.Reveal())
			defer t.Redis.Close()
		}
		if err = a.applier.LoadCertificate(ctx, t); err == nil {
			shown, unseen = a.shownBy(ctx, t, s)
		}
	}
	c, filed := certificate{until: a.now().Add(certificateAgain), unloaded: was.unloaded, unloadedBy: was.unloadedBy}, trust.Filed(holder, a.now())
	if err == nil && unseen == nil && filed != nil {
		c.until = a.nextRenewal(filed, shown)
	}
	if err != nil {
		if c.failure = err.Error(); c.failure != was.failure {
			a.log.WithError(err).WithField("instance", t.Goal.ID).Warn("its certificate is not renewed; that is tried again")
		}
	}
	if shown == nil {
		return c
	}
	switch c.report = trust.Report(holder, shown, a.now()); {
	case err != nil:
		c.report.Has, c.report.Problem = pki.Version(shown), c.failure
	case !c.report.Due || t.Goal.Kind != fleet.KindSentinel:
	case !filed.Equal(c.unloaded):
		c.unloaded, c.unloadedBy = filed, s.Facts.Unit.Invocation
	case c.unloadedBy != s.Facts.Unit.Invocation:
		c.report.Problem = "it was restarted, and does not show the certificate in its folder; see its tls-cert-file"
	}
	return c
}

func (a *agent) nextRenewal(certificates ...*x509.Certificate) time.Time {
	wait := certificateLook
	for _, c := range certificates {
		if c != nil && pki.RenewAt(c).After(a.now()) {
			wait = min(wait, pki.RenewAt(c).Sub(a.now()))
		}
	}
	return a.now().Add(wait)
}

// shownBy gives nil for an instance that is down, or speaks clear.
func (a *agent) shownBy(ctx context.Context, t apply.Target, s observe.Seen) (*x509.Certificate, error) {
	if s.Facts.Unit.State != fleet.UnitActive || t.Goal.Kind == fleet.KindSentinel && !t.Goal.TLS.Switched() {
		return nil, nil
	}
	return a.overTLS(t.Goal, t.Issuer.Asking(func(*x509.Certificate) error { return nil })).Certificate(ctx, t.Goal.Addr)
}

// overTLS also reaches the second port at the stage at which nobody uses it yet.
func (a *agent) overTLS(g fleet.InstanceGoal, config *tls.Config) redis.Network {
	if !g.TLS.Secure() {
		g.TLS.Stage = fleet.TLSBoth
	}
	return redis.Network{Dialer: a.outside.Network}.Over(g.TLS, config)
}
