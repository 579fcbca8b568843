package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/replace/spare"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// replanInterval limits how often a blocked replacement is planned, which is expensive in a large fleet.
	replanInterval = 5 * time.Second
	// maxUndoBytes limits an operation that includes the previous specs of its groups, which an abort needs.
	maxUndoBytes = 32 << 10
	// maxAuditGroups limits the groups in an audit entry.
	maxAuditGroups = 40
)

// countdown measures how long this term has seen a node dead without interruption. A new leader starts at zero, so
// an outage of Consul or of the coordinators never counts (hazard M6).
type countdown struct {
	spare.Lost
	since, planned time.Time
	// reported is the reason that an event last gave for the overdue replacement.
	reported string
}

// updateCountdowns starts a countdown for each dead node, and drops all others.
func (t *timers) updateCountdowns(lost []spare.Lost) {
	before := t.countdowns
	t.countdowns = nil
	for _, l := range lost {
		c := countdown{since: t.now()}
		if i := slices.IndexFunc(before, func(c countdown) bool { return c.Node == l.Node }); i >= 0 {
			c = before[i]
		}
		c.Lost = l
		if l.Hold == "" {
			t.countdowns = append(t.countdowns, c)
		}
	}
}

// untilReplacement returns the time until a replacement is planned next, but at most limit.
func (t *timers) untilReplacement(limit time.Duration) time.Duration {
	for _, c := range t.countdowns {
		left := max(c.After-t.now().Sub(c.since), replanInterval-t.now().Sub(c.planned), operationPollInterval)
		limit = min(limit, left)
	}
	return limit
}

func (c countdown) event(now time.Time, what, why string) fleet.Event {
	return fleet.Event{At: now, Node: c.Node, Group: strings.Join(c.GroupNames(), ","), What: what, Why: why}
}

// replaceDeadNodes submits at most one replacement that is due, and reports whether it wrote.
func (t *term) replaceDeadNodes(ctx context.Context, entries []consul.Entry, state fleet.State) (wrote bool, err error) {
	if wrote, err := t.recordCountdowns(ctx, entries, state); wrote || err != nil {
		return wrote, err
	}
	for i := range t.timers.countdowns {
		c := &t.timers.countdowns[i]
		if t.now().Sub(c.since) < c.After || t.now().Sub(c.planned) < replanInterval || t.awaitsReports(state) {
			continue
		}
		c.planned = t.now()
		r, blocked := c.Plan(state)
		possible := blocked == ""
		if possible {
			if err := t.recordTakeover(ctx, entries, state, c.Lost, r.With); err != nil {
				return false, err
			}
			switch err := t.submitReplacement(ctx, entries, *c, r); {
			case errors.Is(err, consul.ErrDenied):
				blocked = "the coordinators' policy does not allow writing the spec; `redfleet init --consul ADDRESS` shows how to update it"
			case errors.Is(err, consul.ErrTooLarge):
				blocked = "the spec is too large for one record; store it per group with redfleet fleet migrate"
			default:
				return true, err
			}
		}
		// `redfleet status` shows later reasons, except for a refused write.
		if c.reported == "" || possible && c.reported != blocked {
			c.reported = blocked
			e := c.event(state.Now, "automatic replacement of node "+c.Node+" is blocked", blocked)
			e.SharedWhy = true
			return true, t.events.record(ctx, []fleet.Event{e})
		}
	}
	return false, nil
}

// recordCountdowns stores each countdown in the record of the node's first group, for `redfleet status` and the spares'
// goals, and drops obsolete takeovers. It writes one record in each pass.
func (t *term) recordCountdowns(ctx context.Context, entries []consul.Entry, state fleet.State) (wrote bool, _ error) {
	if state.Spec == nil {
		return false, nil
	}
	for _, g := range state.Spec.Spec.Groups {
		var want fleet.Countdown
		var events []fleet.Event
		for _, c := range t.timers.countdowns {
			if c.Groups[0].Name == g.Name {
				want = fleet.Countdown{Node: c.Node, Ends: c.since.Add(c.After).Truncate(time.Second).UTC()}
				events = append(events, c.event(state.Now, "node "+c.Node+" is due for automatic replacement at "+want.Ends.Format(time.DateTime+" MST"),
					"it is offline, and replace_after is "+fleet.Duration(c.After).String()))
			}
		}
		rec, takeovers := state.Groups[g.Name], spare.Takeovers(state, g)
		if rec.Countdown.Node == want.Node && rec.Countdown.Ends.Equal(want.Ends) {
			if events = nil; len(takeovers) == len(rec.Takeovers) {
				continue
			}
		}
		rec.Countdown, rec.Takeovers = want, takeovers
		if err := t.writeGroup(ctx, entries, rec); err != nil {
			return false, err
		}
		return true, t.events.record(ctx, events)
	}
	return false, nil
}

// recordTakeover marks the groups of a dead node before the spec changes, since they need not fit in one transaction.
// If the spec does not change, the marks have no effect, and are dropped when the node returns. with is empty
// if the surviving nodes take over.
func (t *term) recordTakeover(
	ctx context.Context, entries []consul.Entry, state fleet.State, l spare.Lost, with string,
) error {
	takeover := fleet.Takeover{Node: l.Node, Spare: with}
	for _, name := range l.GroupNames() {
		rec := state.Groups[name]
		if slices.Contains(rec.Takeovers, takeover) {
			continue
		}
		rec.Takeovers = append(slices.Clone(rec.Takeovers), takeover)
		if err := t.writeGroup(ctx, entries, rec); err != nil {
			return err
		}
	}
	return nil
}

func (t *term) writeGroup(ctx context.Context, entries []consul.Entry, rec fleet.Group) error {
	value, err := records.Encode(rec)
	if err != nil {
		return err
	}
	key := t.keys.Group(rec.Name)
	return t.writeLabeled(ctx, LabelRequest, []consul.Op{consul.CAS(key, value, consul.IndexOf(entries, key))})
}

// submitReplacement writes the spec, the operations and the audit entry in one transaction, which fails if the spec has
// changed.
func (t *term) submitReplacement(ctx context.Context, entries []consul.Entry, c countdown, r spare.Replacement) error {
	stored, err := records.SpecOf(t.fleet, entries)
	if err != nil {
		return err
	}
	audit := fleet.Audit{ID: t.newID(), At: t.now(), Who: "replace_after", From: t.name, Via: "coordinator", Name: "node remove",
		Args: []string{c.Node}, Groups: c.GroupNames()[:min(len(c.Groups), maxAuditGroups)]}
	what, edit := "removing node "+c.Node, "remove it from"
	if r.With != "" {
		audit.Args = append(audit.Args, "--replace-with", r.With)
		what, edit = "spare "+r.With+" is replacing node "+c.Node, "replace it with "+r.With+" in"
	} else if len(r.Onto) > 0 {
		what = "rebuilding the servers of node " + c.Node + " on " + strings.Join(r.Onto, ", ")
	}
	guard, err := t.lease.Guard()
	ops, errs := []consul.Op{guard}, []error{err}
	for _, op := range r.Operations {
		op.ID = t.newID()
		value, err := records.Encode(operation.Upon(stored.Record, r.Spec, op))
		if len(value) > maxUndoBytes {
			value, err = records.Encode(op)
		}
		ops, errs = append(ops, consul.Create(t.keys.Operation(op.ID), value)), append(errs, err)
		audit.Operations = append(audit.Operations, op.ID)
	}
	entry, errEntry := records.Encode(audit.Event())
	change, errChange := stored.Change(r.Spec, strings.ToLower(audit.ID))
	if err := errors.Join(append(errs, errEntry, errChange)...); err != nil {
		return err
	}
	err = t.effects.Do(ctx, LabelRequest, func(ctx context.Context) error {
		_, err := change.Write(ctx, t.client, append(ops, consul.Set(t.keys.Event(audit.ID), entry))...)
		return err
	})
	if err != nil {
		return fmt.Errorf("replacing node %s: %w", c.Node, err)
	}
	t.writeInDoubt = true // the write bypassed txn, so the next pass must read it back
	var events []fleet.Event
	for _, why := range r.Skipped {
		e := c.event(t.now(), "a spare was skipped for node "+c.Node, why)
		e.SharedWhy = true
		events = append(events, e)
	}
	why := fmt.Sprintf("%s has been offline for %s; %s your spec file", c.Node, fleet.Duration(c.After), edit)
	return t.events.record(ctx, append(events, c.event(t.now(), what, why)))
}
