package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
)

// FleetCreation is part of every request that can create a fleet.
type FleetCreation struct {
	AllowOpenConsul bool `flag:"allow-open-consul" help:"create the fleet even if Consul lets anyone change it without a token"`
}

// CheckConsul refuses to create a fleet that anyone could change through Consul. It accepts a fleet that already has a
// spec, and the built-in store of labs and containers, which has no ACLs to enable.
func (f FleetCreation) CheckConsul(ctx context.Context, client *consul.Client, name string) error {
	if f.AllowOpenConsul {
		return nil
	}
	missing, err := client.MissingWithoutToken(ctx, rbac.Changes(name))
	if errors.Is(err, consul.ErrDenied) || len(missing) == len(rbac.Changes(name)) {
		return nil
	}
	if self, _ := client.Self(ctx); self.IsBuiltIn() { // Consul may deny this query
		return nil
	}
	if _, exists, err := client.Get(ctx, fleet.KeysOf(name).Spec()); exists || err != nil {
		return err
	}
	const advice = "enable Consul's ACLs with default_policy = \"deny\" (docs/getting-started/consul.md), " +
		"or accept the risk with --allow-open-consul"
	if err != nil {
		return fmt.Errorf("fleet %q was not created, because it is unknown whether Consul requires a token: %w; %s", name, err, advice)
	}
	return fmt.Errorf("fleet %q was not created: Consul accepts changes without a token, so anyone who can reach it "+
		"could take over the fleet and its data; %s", name, advice)
}

// CheckCreation calls CheckConsul if writing a spec would create the fleet.
func (e *Editor) CheckCreation(ctx context.Context, f FleetCreation) error {
	if e.Records.Spec != nil {
		return nil
	}
	return f.CheckConsul(ctx, e.Session.Consul, e.Session.Fleet)
}
