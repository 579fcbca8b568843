package apply

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/pki"
)

// The labels of effects in a group with TLS.
const (
	LabelCertificate effect.Label = "agent: write an instance's certificate"
	LabelLoad        effect.Label = "agent: have a server load its certificate"
)

// Holder is an instance as its certificate knows it.
func (a *Applier) Holder(g fleet.InstanceGoal) pki.Holder {
	return pki.Holder{Kind: g.Kind, Dir: Dir(a.DataDir, g.ID), Hosts: append([]string{g.Addr.Host}, a.Hosts...)}
}

// Certify has the instance's folder hold a certificate that is not due, and whom its group trusts. It does nothing
// in a group without an issuer, and nothing to a process.
func (a *Applier) Certify(ctx context.Context, t Target) error {
	h := a.Holder(t.Goal)
	if t.Issuer == nil || t.Issuer.Trust().Filed(h, time.Now()) != nil {
		return nil
	}
	return a.Effects.Do(ctx, LabelCertificate, func(context.Context) error {
		if err := t.Issuer.Write(h, time.Now()); err != nil {
			return fmt.Errorf("write the certificate of %s: %w", t.Goal.ID, err)
		}
		return nil
	})
}

// LoadCertificate has a running server take what Certify wrote.
func (a *Applier) LoadCertificate(ctx context.Context, t Target) error {
	dir := Dir(a.DataDir, t.Goal.ID)
	return a.Effects.Do(ctx, LabelLoad, func(ctx context.Context) error {
		return t.Redis.LoadCertificate(ctx, filepath.Join(dir, pki.OwnFile), filepath.Join(dir, pki.TrustFile))
	})
}
