package spec

import (
	"context"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// GroupsPerRequest is the maximum number of groups in one operation. Each step is one Consul
// transaction, which is limited to 128 operations, and a group needs up to four.
const GroupsPerRequest = 25

// Planner holds the dependencies of planning.
type Planner struct {
	Validator specdiff.Validator
	Usual     specdiff.EngineDefaults
	Key       specdiff.Key
	Files     secret.Files
	// InUse may be nil.
	InUse specdiff.ModulesInUse
	// Restored names a group that is created from a backup, if any.
	Restored string
}

// Plan compares a spec with the fleet and returns what applying it would do.
func (pl Planner) Plan(ctx context.Context, next fleet.Spec, now fleet.State, asked specdiff.Asked) (specdiff.Plan, error) {
	deployed := plan.DeployedSpecs(now)
	p := specdiff.Compare(next, now, deployed, asked.Settings...)
	if asked.EndClearClients {
		p.EndPlaintextClients(now, next)
	}
	p.Files = pl.Files
	p.ValidateSettings(ctx, now, pl.Validator, pl.Usual)
	p.ValidateModules(now, pl.InUse)
	p.ValidateRollout(asked.Rollout)
	p.RefuseUndoneWrites(now, next, pl.Restored)
	if err := p.ComparePasswords(now, pl.Key); err != nil {
		return p, err
	}
	p.ValidateShapes(now, deployed, replace.Foresee)
	p.ValidateScales(func(want fleet.GroupSpec) specdiff.Scaling { return scalingOf(scaling.Scale(now, want)) })
	return p, refuseDuringAdoption(p, next, now)
}

// refuseDuringAdoption refuses the changes that adopted instances accept only after moving to redfleet's units. Package change
// refuses them too, but only once the agents report those instances.
func refuseDuringAdoption(p specdiff.Plan, next fleet.Spec, now fleet.State) error {
	if now.Spec == nil || len(p.Refused) > 0 {
		return nil
	}
	for _, g := range next.Groups {
		if !beingAdopted(now, g.Name) {
			continue
		}
		old, _ := now.Spec.Spec.Group(g.Name)
		needsMove := old.EngineVersion != g.EngineVersion || slices.Contains(p.Users, g.Name) || slices.Contains(ChangedGroups(p, true), g.Name) ||
			slices.ContainsFunc(p.TLS, func(l specdiff.Line) bool { return l.Group == g.Name })
		if needsMove {
			return fmt.Errorf("group %q is still being adopted; this change is possible once its instances have moved to redfleet's units", g.Name)
		}
	}
	return nil
}

// beingAdopted reports whether a group is marked for adoption, and lacks its record or the report of an instance on a live node.
func beingAdopted(now fleet.State, group string) bool {
	if _, marked := now.Spec.Adopt[group]; !marked {
		return false
	}
	rec, recorded := now.Groups[group]
	return !recorded || rec.Adopted != nil && slices.ContainsFunc(rec.Adopted.Instances, func(i fleet.AdoptedInstance) bool {
		r := now.Reports[i.Node]
		return !i.From.Moved && r.Alive && r.Report.Instance(fleet.NewInstanceID(i.Kind, group, i.Addr.Port)) == nil
	})
}

// scalingOf summarizes a scaling plan for the plan of an apply.
func scalingOf(p scaling.Plan) specdiff.Scaling {
	does := specdiff.Scaling{Refused: p.Refused, Slots: scaling.Count(p.Moves)}
	for _, s := range p.Shards {
		does.Come = append(does.Come, s.Come...)
		does.Go = append(does.Go, s.Go...)
		if s.Failover {
			does.Failovers++
		}
	}
	return does
}

// NewRequest creates the record of an operation. Successive calls must return ascending ids.
type NewRequest func(kind fleet.OperationKind, groups []string) fleet.Operation

// Operations returns the operations that carry out a plan, in the order in which they are to run.
func Operations(p specdiff.Plan, asked specdiff.Asked, create NewRequest) (out []fleet.Operation) {
	add := func(kind fleet.OperationKind, groups []string, atOnce int) []fleet.Operation {
		first := len(out)
		for some := range slices.Chunk(groups, max(1, atOnce)) {
			out = append(out, create(kind, some))
		}
		return out[first:]
	}
	reshape := func(rolled bool) {
		add(fleet.OperationReshape, names(p.Reshape, func(r specdiff.Reshape) (string, bool) {
			// on_replica_error = "resync" must last as long as the synchronous level, or the replicas could exit.
			outlastsLevel := r.Was.OnReplicaError != "" && !r.Group.IsSynchronous() && r.Was.SameMembers(r.Group)
			return r.Group.Name, (r.Rolled || outlastsLevel) == rolled
		}), GroupsPerRequest)
		add(fleet.OperationScale, names(p.Scale, func(s specdiff.Scale) (string, bool) { return s.Group.Name, s.Rolled == rolled }), 1)
	}
	users := add(fleet.OperationUsers, p.Users, 1)
	for i := range users {
		users[i].Rotation.Without = asked.Without
	}
	add(fleet.OperationRemake, slices.Concat(p.Drop, names(p.Remake, func(g fleet.GroupSpec) (string, bool) { return g.Name, true })), GroupsPerRequest)
	add(fleet.OperationSettings, ChangedGroups(p, false), GroupsPerRequest)
	reshape(false) // first, so that the rollout includes the new members
	rolled := ChangedGroups(p, true)
	if rollout := add(fleet.OperationRollout, rolled, len(rolled)); len(rollout) > 0 {
		rollout[0].Rollout = asked.Rollout
	}
	reshape(true)
	tls := add(fleet.OperationTLS, names(p.TLS, func(l specdiff.Line) (string, bool) { return l.Group, true }), GroupsPerRequest)
	for i := 0; asked.EndClearClients && i < len(tls); i++ {
		tls[i].Force = []string{fleet.ForcePlaintextClients}
	}
	return out
}

// ChangedGroups returns the groups with changed directives that need a rollout or, if rolls is
// false, that need none.
func ChangedGroups(p specdiff.Plan, rolls bool) []string {
	return names(p.Set, func(s specdiff.Set) (string, bool) { return s.Group.Name, s.Rolls == rolls })
}

func names[T any](list []T, name func(T) (string, bool)) (out []string) {
	for _, item := range list {
		if n, wanted := name(item); wanted {
			out = append(out, n)
		}
	}
	return out
}

// Reshaping refuses a node's removal while an apply changes the members of one of its groups: the removal would
// overwrite that spec.
func Reshaping(now fleet.State, p replace.Plan) error {
	for _, c := range p.Groups {
		asked, _ := now.Spec.Spec.Group(c.Before.Name)
		m := now.Groups[asked.Name].Members
		if open := replace.Reshapes(now, asked.Name); len(open) > 0 && (!asked.SameMembers(c.Before) || m != nil && m.Joining != nil) {
			return fmt.Errorf("operation %s is changing the members of group %s; nothing was changed; wait for it, or supersede it by "+
				"applying a spec without %s",
				open[0].ID, asked.Name, p.Node)
		}
	}
	return nil
}

// Queued refuses a node's removal while an operation is queued whose change exists only in the
// spec.
func Queued(now fleet.State) error {
	for _, op := range operation.Open(now) {
		if kind, _ := kinds.All().Of(op.Kind); op.Rotates() && kind.KeepsSpec {
			continue // it runs alongside a removal, and would itself wait for a dead node
		}
		if op.Phase == fleet.OperationPending && op.Kind != fleet.OperationAdopt && len(op.Cluster.Moves) == 0 && op.Kind != fleet.OperationScale && op.Kind != fleet.OperationTLS { // these change no existing group, or yield
			return fmt.Errorf("operation %s (%s) has not started; nothing was changed; see: redfleet operations", op.ID, kinds.All().DescribeProgress(op))
		}
	}
	return nil
}
