package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// eventsDocument is the JSON of `events`; docs/reference/json.md describes it.
type eventsDocument struct {
	Fleet  string       `json:"fleet"`
	Events []shownEvent `json:"events"`
}

// shownEvent is an event with the ID that `replay` accepts.
type shownEvent struct {
	// ID sorts by the time at which the event was stored.
	ID string `json:"id"`
	fleet.Event
}

func newEvents() *cobra.Command {
	var conn connection
	var out output
	var watch bool
	var since time.Duration
	cmd := &cobra.Command{
		Use:   "events [GROUP]",
		Short: "Show the event history of a fleet",
		Long: `Shows the fleet's retained events, oldest first. This command is read-only.

With GROUP, only the events of that group are shown, and a token scoped to that group is sufficient.`,
		Example: `  redfleet events
  redfleet events sessions --since 10m
  redfleet events --watch -o json`,
		Args:              usage(cobra.MaximumNArgs(1)),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, client, err := conn.open()
			if err != nil {
				return err
			}
			defer client.Close()
			conn.group = strings.Join(args, "")
			p := &eventPrinter{w: cmd.OutOrStdout(), out: out, keys: fleet.KeysOf(name), group: conn.group}
			if since != 0 {
				p.from = time.Now().Add(-since.Abs()) // accept journalctl's negative form
			}
			entries, source, err := conn.history(cmd.Context(), client, p.keys)
			if err != nil {
				return err
			}
			if out.json() && !watch {
				return writeJSON(p.w, eventsDocument{Fleet: name, Events: p.fresh(entries)})
			}
			if err := p.print(entries); err != nil || !watch {
				return err
			}
			return p.follow(cmd.Context(), client, source)
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "keep running and print new events (with -o json, one per line)")
	cmd.Flags().DurationVar(&since, "since", 0, "show only events newer than this, such as 10m or 24h")
	return cmd
}

// history reads the fleet's events, falling back to the group's own copy if access is denied.
// source is the prefix that was read.
func (c *connection) history(ctx context.Context, client *consul.Client, keys fleet.Keys) (entries []consul.Entry, source string, err error) {
	read := func(ctx context.Context, key string) func() error {
		return func() (err error) {
			source = key
			entries, err = client.List(ctx, key)
			return err
		}
	}
	err = c.patiently(ctx, func(ctx context.Context) error {
		return c.orFolder(read(ctx, keys.Events()), read(ctx, keys.History(c.group)))
	})
	if err == nil && c.group != "" && len(records.Events(keys, c.group, entries)) == 0 { // a removed group still has events
		_, err = c.loadGroup(ctx, c.group)
	}
	return entries, source, err
}

// eventPrinter prints each event once. Keys are ULIDs, so they sort by when they
// were written.
type eventPrinter struct {
	w    io.Writer
	out  output
	keys fleet.Keys
	// group, if set, filters the events.
	group string
	from  time.Time
	// seen are the events of the previous call. Their IDs come from several clocks, so a new one can sort first.
	seen map[string]fleet.Event
}

// fresh returns the unseen events sorted by event time, which can differ from write order.
func (p *eventPrinter) fresh(entries []consul.Entry) []shownEvent {
	events := []shownEvent{}
	all := records.Events(p.keys, p.group, entries)
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if _, seen := p.seen[id]; !seen && !all[id].At.Before(p.from) {
			events = append(events, shownEvent{id, all[id]})
		}
	}
	p.seen = all
	slices.SortStableFunc(events, func(a, b shownEvent) int { return a.At.Compare(b.At) })
	return events
}

func (p *eventPrinter) print(entries []consul.Entry) error {
	events := p.fresh(entries)
	if !p.out.json() {
		var bare []fleet.Event
		for _, e := range events {
			bare = append(bare, e.Event)
		}
		return view.Events(p.w, bare, time.Local, style(p.w))
	}
	enc := json.NewEncoder(p.w)
	for _, e := range events {
		if err := enc.Encode(e); err != nil {
			return err
		}
	}
	return nil
}

// follow prints new events until ctx is canceled, which is not an error.
func (p *eventPrinter) follow(ctx context.Context, client *consul.Client, source string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := client.WatchPrefix(ctx, source, func(entries []consul.Entry) {
		if err := p.print(entries); err != nil {
			cancel(err)
		}
	})
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
