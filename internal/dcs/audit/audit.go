// Package audit records who changed a fleet, and who read its secrets or data. A command submits its entry as an event,
// which many tokens can write and delete. Coordinators copy it to the audit log, which only they can write.
package audit

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// MaxEntries is the number of entries retained under each of the log's prefixes. They are separate so that a flood of
// submitted entries cannot evict those that a coordinator witnessed, and reads cannot evict changes.
const MaxEntries = 2000

// The prefixes of witnessed entries sort first.
const (
	witnessedPrefix      = "seen/"
	witnessedReadsPrefix = "seen-reads/"
	submittedPrefix      = "told/"
	submittedReadsPrefix = "told-reads/"
)

// maxEntrySize exceeds any valid entry's size, since lists are truncated.
const maxEntrySize = 8 << 10

// Log is the document of `redfleet audit -o json`.
type Log struct {
	Fleet   string        `json:"fleet"`
	Entries []fleet.Audit `json:"entries"`
}

// Submit submits an entry for the coordinators to copy.
func Submit(ctx context.Context, c *consul.Client, keys fleet.Keys, a fleet.Audit) error {
	return write(ctx, c, keys.Event(a.ID), a.Event())
}

// LogServed logs a call that this coordinator served. It also submits the entry, in case its ACL
// policy predates the log.
func LogServed(ctx context.Context, c *consul.Client, keys fleet.Keys, a fleet.Audit) error {
	return errors.Join(write(ctx, c, keys.Audit()+witnessedPrefix+a.ID, a), Submit(ctx, c, keys, a))
}

func write(ctx context.Context, c *consul.Client, key string, record any) error {
	value, err := records.Encode(record)
	if err == nil {
		_, err = c.Txn(ctx, consul.Set(key, value))
	}
	return err
}

// Read returns the log, including entries not yet copied, oldest first.
func Read(ctx context.Context, c *consul.Client, name string) (Log, error) {
	keys, out := fleet.KeysOf(name), Log{Fleet: name, Entries: []fleet.Audit{}}
	events, err := c.List(ctx, keys.Events(), keys.Events())
	if err != nil {
		return out, err
	}
	logged, err := c.List(ctx, keys.Audit(), keys.Audit())
	if err != nil {
		return out, err
	}
	all := submittedEntries(events)
	for _, e := range slices.Backward(logged) { // witnessed entries win
		if a, err := records.Decode[fleet.Audit](e.Key, e.Value); err == nil {
			all[a.ID] = a
		}
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		out.Entries = append(out.Entries, all[id])
	}
	slices.SortStableFunc(out.Entries, func(a, b fleet.Audit) int { return a.At.Compare(b.At) })
	return out, nil
}

// submittedEntries extracts the entries from events, clearing any claimed witness.
func submittedEntries(events []consul.Entry) map[string]fleet.Audit {
	out := map[string]fleet.Audit{}
	for _, entry := range events {
		if len(entry.Value) > maxEntrySize || !strings.Contains(string(entry.Value), `"audit"`) {
			continue
		}
		e, err := records.Decode[fleet.Event](entry.Key, entry.Value)
		if err != nil || e.Audit == nil {
			continue
		}
		a := *e.Audit
		if _, err := ulid.ParseStrict(a.ID); err == nil {
			a.Witness = ""
			a.Args = append([]string{}, a.Args...)
			a.Groups = append([]string{}, a.Groups...)
			a.Operations = append([]string{}, a.Operations...)
			out[a.ID] = a
		}
	}
	return out
}
