package inspect

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// topInterval is the time between two updates, and topTimeout the time that agents get to respond.
	topInterval, topTimeout = 2 * time.Second, 2 * time.Second
	// topReload is the time between two reads of the records.
	topReload = 10 * time.Second
)

// TopRequest is the request of [ShowTop].
type TopRequest struct {
	Group string `arg:"group,optional"`
	Watch bool   `flag:"watch,w" help:"refresh every 2 seconds; the default for a table on a terminal, except with --api"`
}

// Top is the JSON of `top`; docs/reference/json.md describes it.
type Top struct {
	Fleet  string        `json:"fleet"`
	At     time.Time     `json:"at"`
	Groups []stats.Group `json:"groups"`
	// Status is the output of `status` for the same groups, without `stats`. With --watch, it is read every 10 seconds.
	Status *fleetstatus.Status `json:"status,omitempty"`
}

// ShowTop returns the statistics of the groups, and for a single group also its history and slow log. With Watch, it shows
// them as an [Update] until ctx is canceled instead.
func ShowTop(ctx context.Context, c *admin.Client, r TopRequest, ui admin.UI) (_ *Top, err error) {
	s := c.Begin("top", ui)
	defer s.End(&err)
	state, marks, err := loadForTop(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	for loadedAt := time.Now(); ; {
		top := &Top{Fleet: state.Name, At: time.Now(), Status: statusOf(s, state, r.Group)}
		shown := state.Only(r.Group)
		top.Groups = queryStats(ctx, s, shown, statsQuery{timeout: topTimeout, detailed: len(shown.Groups) == 1, marks: marks})
		if !r.Watch {
			return top, nil
		}
		if ctx.Err() == nil {
			if err := ui.Show(admin.Update{Result: top}); err != nil {
				return nil, err
			}
		}
		if ctxtime.Sleep(ctx, topInterval) != nil {
			return nil, nil //nolint:nilerr // a watch ends by being canceled
		}
		if time.Since(loadedAt) >= topReload {
			reload, cancel := context.WithTimeout(ctx, topReload)
			if next, nextMarks, err := loadForTop(reload, s, r.Group); err == nil { // the agents respond without Consul
				state, marks = next, nextMarks
			}
			cancel()
			loadedAt = time.Now()
		}
	}
}

// loadForTop returns the state and, if only one group is selected, its marks. A coordinator uses its
// snapshot, so that an open web UI does not read a large fleet from Consul every few seconds.
func loadForTop(ctx context.Context, s *admin.Session, group string) (state admin.State, _ []stats.Mark, err error) {
	var events map[string]fleet.Event
	if remote := s.Caller.Remote; remote != nil && remote.Snapshot != nil {
		if p, err := remote.Snapshot(ctx); err == nil && !p.AsOf.IsZero() {
			state.Name, _ = s.Target.FleetName() // a coordinator knows its fleet
			state.Records, state.Groups, events = p.State, p.Groups, p.Events
		}
	}
	if len(state.Groups) == 0 || group != "" && state.CheckGroup(group) != nil {
		if state, err = s.LoadGroup(ctx, group); err != nil {
			return state, nil, err
		}
		state, events = state.WithProxies(), nil
	}
	selected := state.Only(group).Groups
	if len(selected) != 1 {
		return state, nil, nil
	}
	if group = selected[0].Name; events == nil {
		entries, _, err := readEvents(ctx, s, group)
		if err != nil {
			return state, nil, err
		}
		events = records.Events(fleet.KeysOf(state.Name), group, entries)
	}
	return state, marksOf(group, events, state.Records.Operations, time.Now().Add(-stats.Retention)), nil
}

// marksOf returns a group's failovers and operations since a time, oldest first. A switchover counts as a failover.
func marksOf(group string, events map[string]fleet.Event, operations map[string]fleet.Operation, since time.Time) (marks []stats.Mark) {
	for _, id := range slices.Sorted(maps.Keys(events)) {
		if e := events[id]; e.Kind == fleet.EventFailover && e.Group == group {
			marks = append(marks, stats.Mark{At: e.At, Kind: stats.MarkFailover, What: e.What})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(operations)) {
		if o := operations[id]; o.Kind != fleet.OperationFailover && (o.Into == group || slices.Contains(o.Groups, group)) {
			marks = append(marks, stats.Mark{At: o.At, Kind: stats.MarkOperation, What: kinds.All().Describe(o)})
		}
	}
	slices.SortStableFunc(marks, func(a, b stats.Mark) int { return a.At.Compare(b.At) })
	return slices.DeleteFunc(marks, func(m stats.Mark) bool { return m.At.Before(since) })
}
