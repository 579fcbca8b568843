package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// opsPerTxn keeps a transaction and its checks below Consul's 128 operations (hazard K3). Batches
// of large records are split further.
const opsPerTxn = 64

// reservedBytes is the room that each batch leaves for the check of the lease, the other checks and the commit record.
const reservedBytes = 4 << 10

// write stores a plan: decisions, then goals in batches, then the commit record that activates the
// goals. After an interruption, the next leader keeps the decisions and supersedes uncommitted
// goals.
func (t *term) write(ctx context.Context, state fleet.State, p plan.Plan) error {
	if p.Empty() {
		return nil
	}
	if err := t.writeDecisions(ctx, state, p); err != nil {
		return err
	}
	return t.writeGoals(ctx, state, p)
}

// writeDecisions records elections. Each group is written create-only, atomically with its secret
// and event (promise one-election, hazard K7), in its own transaction so that any number fits.
func (t *term) writeDecisions(ctx context.Context, state fleet.State, p plan.Plan) error {
	var ops []consul.Op
	if p.FleetID != "" {
		b, err := records.Encode(fleet.Control{Format: fleet.Format, FleetID: p.FleetID, Recipient: t.key.Recipient()})
		if err != nil {
			return err
		}
		ops = append(ops, consul.Create(t.keys.Control(), b))
	}
	for _, g := range p.Create {
		events := slices.DeleteFunc(slices.Clone(p.Events), func(e fleet.Event) bool { return e.Group != g.Name })
		decision, err := t.decisionOps(state, g, events)
		if err != nil {
			return err
		}
		// Fail if an operator has changed the spec since this pass read it.
		decision = append(decision, consul.CheckIndex(t.keys.Spec(), t.specIndex))
		decision = append(decision, t.adoptions[g.Name]...)
		if err := t.writeLabeled(ctx, LabelDecision, append(ops, decision...)); err != nil {
			if errors.Is(err, consul.ErrTooLarge) {
				t.refuseDecision(g.Name, err)
			}
			return err
		}
		t.events.logEvents(events)
		ops = nil
	}
	if len(ops) == 0 {
		return nil
	}
	return t.writeLabeled(ctx, LabelDecision, ops)
}

func (t *term) decisionOps(state fleet.State, g fleet.Group, events []fleet.Event) ([]consul.Op, error) {
	sec, err := t.newSecret(state, g)
	if err == nil {
		sec, err = t.withUsers(state, sec)
		g.UserList = sec.Users.UserList()
	}
	if err == nil {
		sec.Sentinel, err = t.adoptedSentinelPassword(state, g.Name)
	}
	if err == nil {
		sec, err = t.withIssuer(state, &g, sec)
	}
	if err == nil {
		sec.KeyNodes = rotation.KeyNodes(state, g.Name)
		g.KeyNodes = sec.KeyNodes
		sec, err = t.sealForNodes(state, sec)
	}
	if err != nil {
		return nil, err
	}
	b, err := records.Encode(g)
	if err != nil {
		return nil, err
	}
	sealed, err := records.Encode(sec)
	if err != nil {
		return nil, err
	}
	eventOps, err := t.events.eventOps(events)
	return append(eventOps, consul.Create(t.keys.Group(g.Name), b), consul.Create(t.keys.Secret(g.Name), sealed)), err
}

// newSecret returns a new group's secret with the operator's password or a generated one.
func (t *term) newSecret(state fleet.State, g fleet.Group) (fleet.Secret, error) {
	rec := fleet.Secret{
		Format: fleet.Format, Group: g.Name, GroupID: g.ID, Version: g.CredentialsVersion, Recipient: t.keyOf(state).Recipient(),
	}
	if given := state.Spec.Passwords[g.Name]; given != "" {
		given, err := t.keyOf(state).Reencrypt(given)
		if err != nil {
			return rec, fmt.Errorf("the password that was applied for group %s: %w", g.Name, err)
		}
		rec.Sealed = given
		return rec, nil
	}
	password, err := secret.GeneratePassword(t.random)
	if err != nil {
		return rec, err
	}
	rec.Sealed, err = secret.Encrypt(rec.Recipient, password)
	return rec, err
}

// writeGoals writes the goals, the groups' new phases and, in the last batch, the commit record.
//
// Each batch checks that the control record is unchanged, because a write with a lost response may
// still be applied and an epoch must never identify two plans. It also checks the newest record
// behind the plan, and thereby all older ones, because Consul may have been restored to a point between the
// last commit and that record.
func (t *term) writeGoals(ctx context.Context, state fleet.State, p plan.Plan) error {
	ops, err := t.goalOps(p)
	if err != nil {
		return err
	}
	last := consul.CheckIndex(t.keys.Control(), t.controlIndex)
	if len(p.Goals) > 0 {
		control := fleet.Control{Format: fleet.Format, FleetID: p.FleetID, Committed: p.Epoch, Recipient: t.key.Recipient()}
		if state.Control != nil {
			control.FleetID = state.Control.FleetID
			control.Recipient = cmp.Or(state.Control.Recipient, control.Recipient)
		}
		b, err := records.Encode(control)
		if err != nil {
			return err
		}
		last = consul.CAS(t.keys.Control(), b, t.controlIndex)
	}
	all := batches(ops)
	for i, batch := range all {
		if t.basis.Key != "" { // before the batch, which may write that record
			batch = append([]consul.Op{consul.CheckIndex(t.basis.Key, t.basis.Index)}, batch...)
		}
		if i == len(all)-1 {
			t.epochs.notePlanned(p.Epoch)
			return t.writeLabeled(ctx, LabelCommit, append(batch, last))
		}
		batch = append(batch, consul.CheckIndex(t.keys.Control(), t.controlIndex))
		if err := t.writeLabeled(ctx, LabelGoals, batch); err != nil {
			return err
		}
	}
	return nil
}

func (t *term) goalOps(p plan.Plan) ([]consul.Op, error) {
	var ops []consul.Op
	for _, g := range p.Goals {
		b, err := records.Encode(g)
		if err != nil {
			return nil, err
		}
		ops = append(ops, consul.Set(t.keys.Goal(g.Node), b))
	}
	for _, g := range p.Update {
		b, err := records.Encode(g)
		if err != nil {
			return nil, err
		}
		// Write a corrected decision's events along with its record.
		events := slices.DeleteFunc(slices.Clone(p.Events), func(e fleet.Event) bool { return e.Group != g.Name })
		eventOps, err := t.events.eventOps(events)
		if err != nil {
			return nil, err
		}
		t.events.logEvents(events)
		ops = append(append(ops, eventOps...), consul.Set(t.keys.Group(g.Name), b))
	}
	return ops, nil
}

// batches splits ops to fit the count and size limits of a transaction (hazard K3).
func batches(ops []consul.Op) (out [][]consul.Op) {
	reserve := consul.Set("", make([]byte, reservedBytes))
	for chunk := range slices.Chunk(ops, opsPerTxn) {
		for _, batch := range consul.Split(reserve, chunk) {
			out = append(out, batch[1:])
		}
	}
	return out
}

// createEmptyKeys creates empty keys for the goal of each reporting node, the claim of each Sentinel group
// and the request prefix, if missing. A watch on a missing key would wake on every write to Consul
// (hazard K4).
func (t *term) createEmptyKeys(ctx context.Context, entries []consul.Entry, state fleet.State, p plan.Plan) error {
	there := map[string]bool{}
	for _, e := range entries {
		there[e.Key] = true
	}
	for _, g := range p.Goals {
		there[t.keys.Goal(g.Node)] = true
	}
	var ops []consul.Op
	for node := range state.Reports {
		if key := t.keys.Goal(node); !there[key] && len(ops) < opsPerTxn {
			ops = append(ops, consul.Create(key, nil))
		}
	}
	if key := t.keys.Operations(); !there[key] {
		ops = append(ops, consul.Create(key, nil))
	}
	for name, g := range state.Groups {
		if key := t.keys.Claim(name); topology.Has(g.Topology, fleet.KindSentinel) && !there[key] && len(ops) < opsPerTxn {
			ops = append(ops, consul.Create(key, nil))
		}
	}
	if len(ops) == 0 || state.Control == nil || p.Halt != "" {
		return nil
	}
	return t.writeLabeled(ctx, LabelKeys, ops)
}
