package agent

import (
	"context"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// loadedVersion returns the version of the secret whose TLS files the process has loaded, in a group with supplied
// certificates. A new process has loaded what is on disk, so this must run before the files are updated.
func (a *agent) loadedVersion(ctx context.Context, t apply.Target, s *observe.Seen) int {
	if s.Facts.Memory.LoadedBy != s.Facts.Unit.Invocation {
		a.recordLoaded(ctx, t, s)
	}
	return s.Facts.Memory.Loaded
}

// recordLoaded records that the running process has loaded the TLS files in its directory.
func (a *agent) recordLoaded(ctx context.Context, t apply.Target, s *observe.Seen) {
	if !t.Issuer.Trust().Adopted().Supplied || s.Facts.Unit.State != fleet.UnitActive {
		return
	}
	version := pki.FiledVersion(apply.Dir(a.cfg.DataDir, t.Goal.ID))
	a.updateMemory(ctx, t.Goal, s, func(m *converge.Memory) { m.Loaded, m.LoadedBy = version, s.Facts.Unit.Invocation })
}

// stableSealer returns a function that encrypts for key, and repeats its earlier results so that an unchanged survey
// gives an unchanged report.
func stableSealer(key secret.Key) func(secret.Password) (string, error) {
	known := map[string]string{}
	return func(p secret.Password) (_ string, err error) {
		digest := key.Digest(p)
		if known[digest] == "" {
			known[digest], err = secret.Encrypt(key.Recipient(), p)
		}
		return known[digest], err
	}
}
