package apply

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// The labels of effects in a group with TLS.
const (
	LabelCertificate effect.Label = "agent: write an instance's certificate"
	LabelLoad        effect.Label = "agent: have a server load its certificate"
)

// Holder returns the certificate identity of an instance.
func (a *Applier) Holder(g fleet.InstanceGoal) pki.Holder {
	return pki.Holder{Kind: g.Kind, Dir: Dir(a.DataDir, g.ID), Hosts: append([]string{g.Addr.Host}, a.Hosts...)}
}

// Certify ensures that the instance's directory has a current certificate and trust bundle. It does
// not affect a running process, and does nothing without an issuer.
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

// LoadCertificate makes a running server load the files written by Certify.
func (a *Applier) LoadCertificate(ctx context.Context, t Target) error {
	dir := Dir(a.DataDir, t.Goal.ID)
	return a.Effects.Do(ctx, LabelLoad, func(ctx context.Context) error {
		return t.Redis.LoadCertificate(ctx, filepath.Join(dir, pki.OwnFile), filepath.Join(dir, pki.TrustFile))
	})
}
