package coordinator

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// operationPollInterval is the poll interval for open operations, which may be waiting only for time to
	// pass.
	operationPollInterval = time.Second
	// keepOperations limits the completed operations that are kept.
	keepOperations = 50
)

// advanceOperations writes the next step of the open operations and reports whether it wrote. Requests,
// groups and events go into one transaction, with check-and-set on each record. Events that do not
// fit wait for the next pass.
func (t *term) advanceOperations(ctx context.Context, entries []consul.Entry, state fleet.State) (_ bool, err error) {
	if slices.ContainsFunc(operation.Open(state), func(op fleet.Operation) bool {
		return op.Kind == fleet.OperationUsers || op.Kind == fleet.OperationTLS || op.Cutover.Phase == fleet.CutoverReopening
	}) {
		if state, err = records.WithProxies(ctx, t.client, t.fleet, state); err != nil {
			return false, err
		}
	}
	t.timers.learnTokens(state)
	t.jobs.forgetClosed(operation.Open(state))
	t.comparisons.forgetUnneeded(state)
	maps.DeleteFunc(t.timers.faults, func(group string, _ fault) bool { return state.Groups[group].Cluster == nil })
	secrets := &secretStore{t: t, state: state, entries: entries}
	step, due := kinds.All().Next(state, operation.Options{Gap: t.forgetGap, Known: t.timers.tokenAge,
		Job: t.jobs.jobOf, Compared: t.comparisons.find, Shown: t.timers.faultAge,
		ID: t.newID, Secrets: secrets, Certifier: secrets})
	if !due {
		return t.haltFrozen(ctx, entries, state)
	}
	begin := func() {
		if step.Job != nil {
			t.startJob(ctx, state, secrets, *step.Job)
		}
	}
	if len(step.Operations) == 0 && step.Job != nil {
		begin()
		return false, nil
	}
	step.Events = append(step.Events, kinds.All().Summaries(state, step)...)
	events, err := t.events.eventOps(step.Events)
	if err != nil {
		return false, err
	}
	var ops []consul.Op
	add := func(key string, record any) error {
		b, err := records.Encode(record)
		ops = append(ops, consul.CAS(key, b, consul.IndexOf(entries, key)))
		return err
	}
	for _, op := range step.Operations {
		if err := add(t.keys.Operation(op.ID), op); err != nil {
			return false, err
		}
	}
	for _, g := range step.Groups {
		if err := add(t.keys.Group(g.Name), g); err != nil {
			return false, err
		}
	}
	if err := t.addSecrets(state, step, add); err != nil {
		return false, err
	}
	for _, name := range step.Remove {
		ops = append(ops, t.deleteGroupOps(name)...)
	}
	fit := t.events.eventsThatFit(ops, events)
	if err := t.writeLabeled(ctx, LabelRequest, append(ops, events[:fit]...)); errors.Is(err, consul.ErrTooLarge) {
		return t.haltOversized(ctx, entries, state, step, err)
	} else if err != nil {
		return false, err
	}
	t.events.logEvents(step.Events)
	t.events.pending = append(t.events.pending, events[fit:]...)
	begin()
	return true, nil
}

// newID returns a time-ordered record ID.
func (t *term) newID() string { return ulid.MustNew(ulid.Timestamp(t.now()), t.ids).String() }

// pruneOperations deletes the oldest completed operations beyond keepOperations.
func (t *term) pruneOperations(ctx context.Context, state fleet.State) error {
	var ops []consul.Op
	for _, id := range operation.Prunable(state, keepOperations) {
		ops = append(ops, consul.Delete(t.keys.Operation(id)))
	}
	if len(ops) == 0 {
		return nil
	}
	return t.writeLabeled(ctx, LabelPrune, ops[:min(len(ops), opsPerTxn)])
}

// byArrival returns the events in Consul index order. In ID order, an event from a node with a slow
// clock could be pruned before any notification was sent.
func byArrival(keys fleet.Keys, entries []consul.Entry) (events []consul.Entry) {
	dir := keys.Events()
	for _, e := range entries {
		if strings.HasPrefix(e.Key, dir) {
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events, func(a, b consul.Entry) int { return cmp.Compare(a.Index, b.Index) })
	return events
}

// deleteGroupOps returns the operations that delete the records of a removed group.
func (t *term) deleteGroupOps(name string) (ops []consul.Op) {
	for _, key := range []string{t.keys.Group(name), t.keys.Secret(name), t.keys.Claim(name), t.keys.InSync(name)} {
		ops = append(ops, consul.Delete(key))
	}
	return ops
}
