// Package audit keeps who changed a fleet. A command leaves its entry as an event, which many tokens may
// write and remove. The coordinators copy it to the log, which they alone may write.
package audit

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// Kept is how many entries each of the log's two folders keeps. Whoever may write events can fill that of the
// entries that were told, and pushes none out that a coordinator has seen.
const Kept = 2000

const (
	seenFolder = "seen/"
	toldFolder = "told/"
)

// largest is more than any entry of a command has: lists are cut short.
const largest = 8 << 10

// Log is the document of `redfleet audit -o json`.
type Log struct {
	Fleet   string        `json:"fleet"`
	Entries []fleet.Audit `json:"entries"`
}

// Tell leaves an entry for the coordinators.
func Tell(ctx context.Context, c *consul.Client, keys fleet.Keys, a fleet.Audit) error {
	return write(ctx, c, keys.Event(a.ID), a.Event())
}

// Witness is for a coordinator that has served the call itself. One whose policy is older than the log can tell it all the same.
func Witness(ctx context.Context, c *consul.Client, keys fleet.Keys, a fleet.Audit) error {
	return errors.Join(write(ctx, c, keys.Audit()+seenFolder+a.ID, a), Tell(ctx, c, keys, a))
}

func write(ctx context.Context, c *consul.Client, key string, record any) error {
	value, err := records.Encode(record)
	if err == nil {
		_, err = c.Txn(ctx, consul.Set(key, value))
	}
	return err
}

// Read gives the log with what is not copied to it yet, oldest first.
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
	all := told(events)
	for _, e := range slices.Backward(logged) { // what was seen counts
		if a, err := records.Decode[fleet.Audit](e.Key, e.Value); err == nil {
			all[a.ID] = a
		}
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		out.Entries = append(out.Entries, all[id])
	}
	return out, nil
}

// told are the entries among events. Nobody has witnessed them, whatever they say.
func told(events []consul.Entry) map[string]fleet.Audit {
	out := map[string]fleet.Audit{}
	for _, entry := range events {
		if len(entry.Value) > largest || !strings.Contains(string(entry.Value), `"audit"`) {
			continue
		}
		e, err := records.Decode[fleet.Event](entry.Key, entry.Value)
		if err != nil || e.Audit == nil {
			continue
		}
		a := *e.Audit
		if _, err := ulid.ParseStrict(a.ID); err == nil {
			a.Witness = ""
			a.Args, a.Groups, a.Operations = append([]string{}, a.Args...), append([]string{}, a.Groups...), append([]string{}, a.Operations...)
			out[a.ID] = a
		}
	}
	return out
}
