package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/topology"
)

// opsPerTxn keeps a transaction below Consul's 128 operations, with room for
// its checks (hazard K3). Large records make smaller ones of it.
const opsPerTxn = 64

// reservedBytes is the room that each batch leaves for the check of the lease, the other checks and the commit record.
const reservedBytes = 4 << 10

// write carries a plan out: decisions first, then goals in batches, and last
// the commit record, with which the goals count. Cut anywhere, the next leader
// finds decisions as they are and overtakes goals that were not committed.
func (t *term) write(ctx context.Context, w fleet.World, p plan.Plan) error {
	if p.Empty() {
		return nil
	}
	if err := t.writeDecisions(ctx, w, p); err != nil {
		return err
	}
	return t.writeGoals(ctx, w, p)
}

// writeDecisions records elections: each group create-only, with its secret and
// its event, so that there is never one without the other (promise one-election,
// hazard K7). Each is a transaction of its own, so that any number fits.
func (t *term) writeDecisions(ctx context.Context, w fleet.World, p plan.Plan) error {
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
		decision, err := t.decisionOps(w, g, events)
		if err != nil {
			return err
		}
		// An operator may correct a group that is about to be elected: then the spec is another one.
		decision = append(decision, consul.CheckIndex(t.keys.Spec(), t.spec))
		decision = append(decision, t.adoptions[g.Name]...)
		if err := t.do(ctx, LabelDecision, append(ops, decision...)); err != nil {
			if errors.Is(err, consul.ErrTooLarge) {
				t.refuseDecision(g.Name, err)
			}
			return err
		}
		t.tell(events)
		ops = nil
	}
	if len(ops) == 0 {
		return nil
	}
	return t.do(ctx, LabelDecision, ops)
}

func (t *term) decisionOps(w fleet.World, g fleet.Group, events []fleet.Event) ([]consul.Op, error) {
	sec, err := t.newSecret(w, g)
	if err == nil {
		sec, err = t.withUsers(w, sec)
		g.Roster = sec.Users.Roster()
	}
	if err == nil {
		sec, err = t.withIssuer(w, &g, sec)
	}
	if err == nil {
		sec.Machines = rotation.Machines(w, g.Name)
		g.Machines = sec.Machines
		sec, err = t.shared(w, sec)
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
	told, err := t.eventOps(events)
	return append(told, consul.Create(t.keys.Group(g.Name), b), consul.Create(t.keys.Secret(g.Name), sealed)), err
}

// newSecret gives the sealed password of a new group: the operator's, or a
// generated one.
func (t *term) newSecret(w fleet.World, g fleet.Group) (fleet.Secret, error) {
	rec := fleet.Secret{
		Format: fleet.Format, Group: g.Name, GroupID: g.ID, Version: g.CredentialsVersion, Recipient: t.keyOf(w).Recipient(),
	}
	if given := w.Spec.Passwords[g.Name]; given != "" {
		given, err := t.keyOf(w).Reseal(given)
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
	if rec.Sealed, err = secret.Seal(rec.Recipient, password); err != nil {
		return rec, err
	}
	return rec, nil
}

// writeGoals writes the goals, the groups' new phases, and with the last batch
// the commit record. Each batch checks that nobody committed since the records
// were read: a write whose answer was lost may have happened, and may yet happen,
// and one epoch must never stand for two plans. It also checks that the newest record
// behind the plan is still there, and with it all others: Consul can have been restored to a
// time between the last commit and that record.
func (t *term) writeGoals(ctx context.Context, w fleet.World, p plan.Plan) error {
	ops, err := t.goalOps(p)
	if err != nil {
		return err
	}
	last := consul.CheckIndex(t.keys.Control(), t.control)
	if len(p.Goals) > 0 {
		control := fleet.Control{Format: fleet.Format, FleetID: p.FleetID, Committed: p.Epoch, Recipient: t.key.Recipient()}
		if w.Control != nil {
			control.FleetID = w.Control.FleetID
			control.Recipient = cmp.Or(w.Control.Recipient, control.Recipient)
		}
		b, err := records.Encode(control)
		if err != nil {
			return err
		}
		last = consul.CAS(t.keys.Control(), b, t.control)
	}
	all := batches(ops)
	for i, batch := range all {
		if t.basis.Key != "" { // before the batch, which may write that record
			batch = append([]consul.Op{consul.CheckIndex(t.basis.Key, t.basis.Index)}, batch...)
		}
		if i == len(all)-1 {
			t.horizon.plans(p.Epoch)
			return t.do(ctx, LabelCommit, append(batch, last))
		}
		batch = append(batch, consul.CheckIndex(t.keys.Control(), t.control))
		if err := t.do(ctx, LabelGoals, batch); err != nil {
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
		// A decision that was corrected is told with the record that has it.
		events := slices.DeleteFunc(slices.Clone(p.Events), func(e fleet.Event) bool { return e.Group != g.Name })
		told, err := t.eventOps(events)
		if err != nil {
			return nil, err
		}
		t.tell(events)
		ops = append(append(ops, told...), consul.Set(t.keys.Group(g.Name), b))
	}
	return ops, nil
}

// batches cuts steps so that each batch fits a transaction, by number and by
// size (hazard K3).
func batches(ops []consul.Op) (out [][]consul.Op) {
	reserve := consul.Set("", make([]byte, reservedBytes))
	for chunk := range slices.Chunk(ops, opsPerTxn) {
		for _, batch := range consul.Split(reserve, chunk) {
			out = append(out, batch[1:])
		}
	}
	return out
}

// do writes ops under a label.
func (t *term) do(ctx context.Context, l effect.Label, ops []consul.Op) error {
	return t.effects.Do(ctx, l, func(ctx context.Context) error { return t.txn(ctx, ops) })
}

// txn writes ops with the check of the lease in the same transaction. The
// promise fenced-leader rests on every write of a coordinator going through it.
func (t *term) txn(ctx context.Context, ops []consul.Op) error {
	results, err := t.held.Txn(ctx, ops...)
	if err != nil {
		return err
	}
	for _, e := range results {
		if e.Index > t.written {
			t.written, t.wroteAt = e.Index, t.now()
		}
		if e.Key == t.keys.Control() {
			t.control = e.Index
		}
	}
	t.noteBasis(results)
	if t.mirror != nil {
		t.mirror.Wrote(ops, results, t.now())
	}
	return nil
}

// makeKeys makes the goal of each node that reports and has none yet, and the claim
// of each group that fails over, empty, and the folder of the requests: a
// watch on a missing key would wake with every write to Consul (hazard K4).
func (t *term) makeKeys(ctx context.Context, entries []consul.Entry, w fleet.World, p plan.Plan) error {
	there := map[string]bool{}
	for _, e := range entries {
		there[e.Key] = true
	}
	for _, g := range p.Goals {
		there[t.keys.Goal(g.Node)] = true
	}
	var ops []consul.Op
	for node := range w.Reports {
		if key := t.keys.Goal(node); !there[key] && len(ops) < opsPerTxn {
			ops = append(ops, consul.Create(key, nil))
		}
	}
	if key := t.keys.Requests(); !there[key] {
		ops = append(ops, consul.Create(key, nil))
	}
	for name, g := range w.Groups {
		if key := t.keys.Claim(name); topology.Has(g.Topology, fleet.KindSentinel) && !there[key] && len(ops) < opsPerTxn {
			ops = append(ops, consul.Create(key, nil))
		}
	}
	if len(ops) == 0 || w.Control == nil || p.Halt != "" {
		return nil
	}
	return t.do(ctx, LabelKeys, ops)
}
