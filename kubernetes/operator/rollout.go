package operator

import (
	"cmp"
	"context"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/fleet"
)

// startRollout starts a rolling restart if a member is outdated. A new revision takes over from an earlier rollout,
// which may have halted at a bad image.
func (p *pass) startRollout(ctx context.Context, outdated bool) error {
	rolling := p.rolling()
	if rolling && cmp.Or(p.fleet.revision, p.g.Status.Revision) == p.g.revision() || !rolling && !outdated {
		p.g.Status.Revision, p.fleet.revision = p.g.revision(), p.g.revision()
		return nil
	}
	r := param.Defaults[admin.RestartRequest]()
	r.Groups, r.Soak, r.Yes = []string{p.g.Name}, duration(p.g.Spec.Soak), true
	if p.raisesMemoryLimit(ctx) { // the gate measures the free memory under the old limit
		r.SkipGates = admin.Gates{fleet.GateMemory}
	}
	if _, err := p.admin(nil).Restart(ctx, r, admin.Unattended{}); err != nil {
		return err
	}
	p.g.Status.Revision, p.fleet.revision = p.g.revision(), p.g.revision()
	p.started("Rollout", "the rollout of new pods")
	return nil
}
