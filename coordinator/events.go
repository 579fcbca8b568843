package coordinator

import (
	"context"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// longestWhy limits the reason of an event, which can quote the spec. An event that Consul refuses would block later ones.
const longestWhy = 8 << 10

// tell logs events.
func (t *term) tell(events []fleet.Event) {
	if t.journaled {
		return
	}
	for _, e := range events {
		t.log.WithField("group", e.Group).Infof("%s: %s", e.What, e.Why)
	}
}

// eventOps returns the operations that record events. Keys are assigned here, so a retry after a
// lost response creates no duplicates.
func (t *term) eventOps(events []fleet.Event) ([]consul.Op, error) {
	var ops []consul.Op
	for _, e := range events {
		e.Who = t.name
		if len(e.Why) > longestWhy {
			e.Why = strings.ToValidUTF8(e.Why[:longestWhy], "") + "…"
		}
		b, err := records.Encode(e)
		if err != nil {
			return nil, err
		}
		id, err := ulid.New(ulid.Timestamp(t.now()), t.ids)
		if err != nil {
			return nil, err
		}
		ops = append(ops, consul.Set(t.keys.Event(id.String()), b))
	}
	return ops, nil
}

// record writes events, including any left from failed writes.
func (t *term) record(ctx context.Context, events []fleet.Event) error {
	t.tell(events)
	ops, err := t.eventOps(events)
	if err != nil {
		return err
	}
	if t.due = append(t.due, ops...); len(t.due) == 0 {
		return nil
	}
	t.due = t.due[max(0, len(t.due)-keepEvents):]
	for _, batch := range batches(t.due) {
		if err := t.do(ctx, LabelEvents, batch); err != nil {
			return err
		}
		t.due = t.due[len(batch):]
	}
	return nil
}

// prune deletes events beyond the limits, regardless of author. It works from the stored entries,
// so the next call completes an interrupted one.
func (t *term) prune(ctx context.Context, entries []consul.Entry) error {
	old := t.history.surplus(t.keys, entries)
	if len(old) == 0 {
		return nil
	}
	var ops []consul.Op
	for _, k := range old[:min(len(old), opsPerTxn)] {
		ops = append(ops, consul.Delete(k))
	}
	return t.do(ctx, LabelPrune, ops)
}
