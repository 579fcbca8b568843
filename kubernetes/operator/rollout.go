package operator

import (
	"cmp"
	"context"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"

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
	r.Groups, r.Yes = []string{p.g.Name}, true
	p.configureRollout(ctx, &r.RolloutOptions)
	if _, err := p.admin(nil).Restart(ctx, r, admin.Unattended{}); err != nil {
		return err
	}
	p.g.Status.Revision, p.fleet.revision = p.g.revision(), p.g.revision()
	p.started("Rollout", "the rollout of new pods")
	return nil
}

func (p *pass) configureRollout(ctx context.Context, o *admin.RolloutOptions) {
	o.Soak = duration(p.g.Spec.Soak)
	if p.raisesMemoryLimit(ctx) { // the gate measures the free memory under the old limit
		o.SkipGates = admin.Gates{fleet.GateMemory}
	}
}

// These match the refusals of a spec that a newer agent or engine would accept.
var (
	oldAgent  = regexp.MustCompile(`the agents? on .* too old`)
	oldEngine = regexp.MustCompile(`Redis 6 is on|does not know this directive`)
)

// newPodsMayAccept reports whether the refusal of a spec is due to something that a rollout replaces. A lower memory
// limit is never rolled out without the spec, which has its maxmemory.
func (p *pass) newPodsMayAccept(ctx context.Context, refusal error) bool {
	hasImage := func(c corev1.Container) bool { return c.Image == p.g.Spec.Image }
	newImage := slices.ContainsFunc(p.listPods(ctx, p.g.labels(componentMember)), func(pod corev1.Pod) bool {
		return !slices.ContainsFunc(pod.Spec.Containers, hasImage)
	})
	return refusal != nil && p.serving() && !p.lowersMemoryLimit(ctx) &&
		(oldAgent.MatchString(refusal.Error()) || newImage && oldEngine.MatchString(refusal.Error()))
}
