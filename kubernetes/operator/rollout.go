package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// startRollout starts a rolling restart if a member is outdated. A new revision takes over from an earlier rollout,
// which may have halted at a bad image.
func (p *pass) startRollout(ctx context.Context, outdated bool) error {
	rolling := p.rolling()
	if rolling && cmp.Or(p.fleet.revision, p.g.Status.Revision) == p.g.revision() || !rolling && !outdated {
		p.g.Status.Revision, p.fleet.revision = p.g.revision(), p.g.revision()
		return nil
	}
	r := param.Defaults[ops.RestartRequest]()
	r.Groups, r.Yes = []string{p.g.Name}, true
	p.configureRollout(ctx, &r.RolloutOptions)
	if _, err := ops.Restart(ctx, p.admin(nil), r, admin.Unattended{}); err != nil {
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

// unsupportedError is the refusal of a spec that needs more memory, a newer agent, or else a newer engine.
type unsupportedError struct {
	error
	oldAgent, tooSmall bool
}

func (e unsupportedError) Unwrap() error { return e.error }

// classifyRefusal returns the error of applying g, as an unsupportedError if the members are too old or too small for g.
func classifyRefusal(state fleet.State, g fleet.GroupSpec, err error) error {
	if spec, is := errors.AsType[*admin.InvalidSpecError](err); is {
		err = invalidSpec(spec.Problems)
		if strings.Contains(strings.Join(spec.Problems, "\n"), engine.UnknownDirective) {
			return unsupportedError{error: err}
		}
		return err
	}
	rec, oldAgent, oldEngine := state.Groups[g.Name], false, false
	g.Modules = nil // missingModule covers them
	for _, member := range g.Nodes {
		report := state.Reports[member].Report
		oldEngine = oldEngine || rec.CannotJoin(g, report) != ""
		report.Engines, report.OtherEngines = nil, nil // leaves the reasons that concern the agent
		oldAgent = oldAgent || rec.CannotJoin(g, report) != ""
	}
	if tooSmall := specdiff.ExceedsMemory(state, g); err != nil && (oldAgent || oldEngine || tooSmall) {
		return unsupportedError{err, oldAgent, tooSmall}
	}
	return err
}

// newPodsMayAccept reports whether the refusal of a spec is due to something that a rollout replaces. A lower memory
// limit is never rolled out without the spec, which has its maxmemory.
func (p *pass) newPodsMayAccept(ctx context.Context, refusal error) bool {
	hasImage := func(c corev1.Container) bool { return c.Image == p.g.Spec.Image }
	newImage := slices.ContainsFunc(p.listPods(ctx, p.g.labels(componentMember)), func(pod corev1.Pod) bool {
		return !slices.ContainsFunc(pod.Spec.Containers, hasImage)
	})
	unsupported, is := errors.AsType[unsupportedError](refusal)
	moreMemory := unsupported.tooSmall && (p.raisesMemoryLimit(ctx) || p.rolling())
	rolloutHelps := unsupported.oldAgent || newImage || moreMemory
	return is && p.serving() && !p.lowersMemoryLimit(ctx) && rolloutHelps
}
