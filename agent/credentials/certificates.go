package credentials

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/secrets"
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

// CertificateRenewer checks and renews the certificates. Only the agent's main loop may use it.
type CertificateRenewer struct {
	DataDir  string
	Applier  *apply.Applier
	Observer *observe.Observer
	// Network connects without TLS.
	Network      redis.Network
	Secrets      *secrets.Cache
	UpdateMemory instance.UpdateMemory
	Log          logrus.FieldLogger
	Now          func() time.Time

	checks instance.Map[certificateCheck]
}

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

// Check renews the instance's certificate files, reloads them on a server, and adds the
// presented certificate to s. No progress is stored, so it is safe to interrupt.
func (r *CertificateRenewer) Check(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	c, issuer := r.checks.Of(g.ID), r.Secrets.Of(g).Issuer
	if issuer == nil || !g.TLS.Certified() || g.Assigned != fleet.Running || s.Facts.Identity != g.GroupID || s.Unmoved {
		*c = certificateCheck{}
		return
	}
	now := certificateKey{issuer.Trust(), s.Facts.Unit.Invocation, g.Addr, g.TLS.Step, s.Info != nil || s.Sentinel != nil}
	if c.key != now || !r.Now().Before(c.until) {
		*c = r.renewCertificate(ctx, apply.Target{Goal: g, Password: r.Secrets.Of(g).Shown, Issuer: issuer}, *s, *c)
		c.key = now
	}
	s.Facts.Certificate = c.report
}

func (r *CertificateRenewer) renewCertificate(
	ctx context.Context, t apply.Target, s observe.Seen, was certificateCheck,
) certificateCheck {
	trust, holder := t.Issuer.Trust(), r.Applier.Holder(t.Goal)
	holder.Loaded = r.loadedVersion(ctx, t, &s)
	err := r.Applier.Certify(ctx, t)
	shown, unseen := r.presentedCertificate(ctx, t, s)
	if err == nil && shown != nil && t.Goal.Kind == fleet.KindRedis && trust.Due(holder, shown, r.Now()) {
		t.Redis, _ = r.Observer.Connections(t.Goal.ID)
		if s.Info == nil { // for example, the certificate expired while the agent was down
			t.Redis = r.overTLS(t.Goal, t.Issuer.RenewingConfig()).Server(t.Goal.Addr, t.Password.Reveal())
			defer t.Redis.Close()
		}
		if err = r.Applier.LoadCertificate(ctx, t); err == nil {
			r.recordLoaded(ctx, t, &s)
			holder.Loaded = s.Facts.Memory.Loaded
			if trust.DroppedSiteIssuer(shown) {
				err = r.Applier.EndSiteConnections(ctx, t)
			}
			shown, unseen = r.presentedCertificate(ctx, t, s)
		}
	}
	c := certificateCheck{until: r.Now().Add(certificateRetry), unloaded: was.unloaded, unloadedBy: was.unloadedBy}
	stored := trust.Filed(holder, r.Now())
	if err == nil && unseen == nil && stored != nil {
		c.until = r.nextRenewal(stored, shown)
	}
	if err != nil {
		c.failure = err.Error()
		if c.failure != was.failure {
			r.Log.WithError(err).WithField("instance", t.Goal.ID).Warn("cannot renew the certificate; retrying")
		}
	}
	if shown == nil {
		return c
	}
	c.report = trust.Report(holder, shown, r.Now())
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

func (r *CertificateRenewer) nextRenewal(certificates ...*x509.Certificate) time.Time {
	wait := certificateCheckInterval
	for _, c := range certificates {
		if c != nil && pki.RenewAt(c).After(r.Now()) {
			wait = min(wait, pki.RenewAt(c).Sub(r.Now()))
		}
	}
	return r.Now().Add(wait)
}

// presentedCertificate returns the certificate that an instance presents, or nil if it is down or uses
// plaintext.
func (r *CertificateRenewer) presentedCertificate(ctx context.Context, t apply.Target, s observe.Seen) (*x509.Certificate, error) {
	if s.Facts.Unit.State != fleet.UnitActive || t.Goal.Kind == fleet.KindSentinel && !t.Goal.TLS.Switched() {
		return nil, nil
	}
	return r.overTLS(t.Goal, t.Issuer.Asking(func(*x509.Certificate) error { return nil })).Certificate(ctx, t.Goal.Addr)
}

// overTLS returns a network that uses TLS even at the stage where the second port is still unused.
func (r *CertificateRenewer) overTLS(g fleet.InstanceGoal, config *tls.Config) redis.Network {
	if !g.TLS.Secure() {
		g.TLS.Stage = fleet.TLSBoth
	}
	return r.Network.Over(g.TLS, config)
}

// loadedVersion returns the version of the secret whose TLS files the process has loaded, in a group with supplied
// certificates. A new process has loaded what is on disk, so this must run before the files are updated.
func (r *CertificateRenewer) loadedVersion(ctx context.Context, t apply.Target, s *observe.Seen) int {
	if s.Facts.Memory.LoadedBy != s.Facts.Unit.Invocation {
		r.recordLoaded(ctx, t, s)
	}
	return s.Facts.Memory.Loaded
}

// recordLoaded records that the running process has loaded the TLS files in its directory.
func (r *CertificateRenewer) recordLoaded(ctx context.Context, t apply.Target, s *observe.Seen) {
	if !t.Issuer.Trust().Adopted().Supplied || s.Facts.Unit.State != fleet.UnitActive {
		return
	}
	version := pki.FiledVersion(apply.Dir(r.DataDir, t.Goal.ID))
	r.UpdateMemory(ctx, t.Goal, s, func(m *converge.Memory) { m.Loaded, m.LoadedBy = version, s.Facts.Unit.Invocation })
}
