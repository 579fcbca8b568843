package inspect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// EventList is the JSON of `events`; docs/reference/json.md describes it.
type EventList struct {
	Fleet  string  `json:"fleet"`
	Events []Event `json:"events"`
}

// Event is an event with the ID that `replay` accepts.
type Event struct {
	// ID sorts by the time at which the event was stored.
	ID string `json:"id"`
	fleet.Event
}

// NewEvents are the events that a watch has not shown yet.
type NewEvents []Event

// EventsRequest is the request of [Events].
type EventsRequest struct {
	Group string   `arg:"group,optional"`
	Watch bool     `flag:"watch,w" help:"keep running and print new events (with -o json, one per line)"`
	From  TimeText `flag:"since" help:"show only events since this <TIME>, such as 03:12, \"2026-01-02 03:12\" or 10m (ago)"`
	// Since limits the age of the events if From is empty.
	Since time.Duration
}

// Events returns the retained events. With Watch, it shows them as [NewEvents] until ctx is canceled instead.
func Events(ctx context.Context, c *admin.Client, r EventsRequest, ui admin.UI) (_ *EventList, err error) {
	s := c.Begin("events", ui)
	defer s.End(&err)
	from, err := r.From.start(r.Since, time.Now())
	if err != nil {
		return nil, err
	}
	entries, source, err := readEvents(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	filter := &eventFilter{keys: fleet.KeysOf(s.Fleet), group: r.Group, from: from}
	if !r.Watch {
		return &EventList{Fleet: s.Fleet, Events: filter.fresh(entries)}, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var failed error
	show := func(entries []consul.Entry) {
		if err := ui.Show(NewEvents(filter.fresh(entries))); err != nil {
			failed = err
			cancel()
		}
	}
	show(entries)
	if err := s.Consul.WatchPrefix(ctx, source, show); !errors.Is(err, context.Canceled) {
		return nil, err
	}
	return nil, failed
}

// readEvents reads the fleet's events, falling back to the group's own copy if access is denied. source is the prefix
// that was read.
func readEvents(ctx context.Context, s *admin.Session, group string) (entries []consul.Entry, source string, err error) {
	if err := s.Connect(); err != nil {
		return nil, "", err
	}
	keys := fleet.KeysOf(s.Fleet)
	err = s.WithRetry(ctx, func(ctx context.Context) (err error) {
		source = keys.Events()
		if entries, err = s.Consul.List(ctx, source); errors.Is(err, consul.ErrDenied) && fleet.ValidName(group) {
			if own, ownErr := s.Consul.List(ctx, keys.History(group)); !errors.Is(ownErr, consul.ErrDenied) {
				entries, source, err = own, keys.History(group), ownErr
			}
		}
		return err
	})
	if err == nil && group != "" && len(records.Events(keys, group, entries)) == 0 { // a removed group still has events
		_, err = s.LoadGroup(ctx, group)
	}
	return entries, source, err
}

// eventFilter selects each event once. Keys are ULIDs, so they sort by when they were written.
type eventFilter struct {
	keys fleet.Keys
	// group, if set, filters the events.
	group string
	from  time.Time
	// seen are the events of the previous call. Their IDs come from several clocks, so a new one can sort first.
	seen map[string]fleet.Event
}

// fresh returns the unseen events sorted by event time, which can differ from write order.
func (f *eventFilter) fresh(entries []consul.Entry) []Event {
	events := []Event{}
	all := records.Events(f.keys, f.group, entries)
	replay.Explain(all)
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if _, seen := f.seen[id]; !seen && !all[id].At.Before(f.from) {
			events = append(events, Event{id, all[id]})
		}
	}
	f.seen = all
	slices.SortStableFunc(events, func(a, b Event) int { return a.At.Compare(b.At) })
	return events
}

// AuditRequest is the request of [Audit].
type AuditRequest struct {
	Group string   `arg:"group,optional"`
	From  TimeText `flag:"since" help:"show only entries since this <TIME>, such as 03:12, \"2026-01-02 03:12\" or 24h (ago)"`
	// Since limits the age of the entries if From is empty.
	Since time.Duration
}

// Audit returns the audit log.
func Audit(ctx context.Context, c *admin.Client, r AuditRequest, ui admin.UI) (_ *audit.Log, err error) {
	s := c.Begin("audit", ui)
	defer s.End(&err)
	from, err := r.From.start(r.Since, time.Now())
	if err != nil {
		return nil, err
	}
	if err := s.Connect(); err != nil {
		return nil, err
	}
	var log audit.Log
	if err := s.WithRetry(ctx, func(ctx context.Context) (err error) {
		log, err = audit.Read(ctx, s.Consul, s.Fleet)
		return err
	}); err != nil {
		return nil, err
	}
	log.Entries = slices.DeleteFunc(log.Entries, func(a fleet.Audit) bool {
		return r.Group != "" && !slices.Contains(a.Groups, r.Group) || a.At.Before(from)
	})
	return &log, nil
}

// ReplayRequest is the request of [Replay].
type ReplayRequest struct {
	Group string `arg:"group"`
	Event string `flag:"event" help:"show the failover that includes the event with this <ID>"`
	At    string `flag:"at" help:"show the failover nearest to this <TIME>, such as 03:12, \"2026-01-02 03:12\" or 2h (ago)"`
	List  bool   `flag:"list" help:"list the group's failovers and outages"`
	// Offset lets the web UI show the time zone of its device.
	Offset string `flag:"utc-offset" help:"show times at this <OFFSET> from UTC, such as +02:00, instead of in the local time zone"`
}

// ReplayResult has either a timeline or, with List, the failovers.
type ReplayResult struct {
	Timeline *replay.Replay
	List     *FailoverList
	// Zone is the time zone for text and SVG output.
	Zone *time.Location
}

// MarshalJSON encodes the field that is set.
func (r ReplayResult) MarshalJSON() ([]byte, error) { return admin.MarshalFirst(r.Timeline, r.List) }

// FailoverList is the JSON of `replay --list`; docs/reference/json.md describes it.
type FailoverList struct {
	Fleet     string            `json:"fleet"`
	Group     string            `json:"group"`
	Failovers []replay.Failover `json:"failovers"`
	// Outages lists the unplanned times in which the group was down, refused writes or was degraded, oldest first.
	Outages []replay.Outage `json:"outages"`
}

// Replay reconstructs a failover from the event history.
func Replay(ctx context.Context, c *admin.Client, r ReplayRequest, ui admin.UI) (_ *ReplayResult, err error) {
	s := c.Begin("replay", ui)
	defer s.End(&err)
	now := time.Now()
	var when time.Time
	if strings.TrimSpace(r.At) != "" {
		when, err = parseTime("--at", r.At, now)
	}
	zone, valid := zoneAt(r.Offset)
	switch {
	case !valid:
		return nil, admin.Usagef("--utc-offset: %q is not an offset such as +02:00 or -05:00", r.Offset)
	case r.Event != "" && r.At != "", r.List && r.Event+r.At != "":
		return nil, admin.Usagef("use only one of --event, --at and --list")
	case r.Group == "":
		return nil, admin.Usagef("the group name is empty; redfleet status lists the groups")
	case err != nil:
		return nil, err
	}
	entries, _, err := readEvents(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	events := records.Events(fleet.KeysOf(s.Fleet), r.Group, entries)
	all := replay.List(events)
	if r.List {
		return &ReplayResult{List: &FailoverList{s.Fleet, r.Group, all, replay.Outages(r.Group, events)}, Zone: zone}, nil
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the history has no failover of group %s; see: redfleet events %[1]s", r.Group)
	}
	f, err := chooseFailover(all, r.Group, r.Event, when)
	if err != nil {
		return nil, err
	}
	return &ReplayResult{Timeline: new(replay.Build(s.Fleet, r.Group, events, f, now)), Zone: zone}, nil
}

// zoneAt returns the time zone with an offset such as +02:00, or the local one if that is empty.
func zoneAt(offset string) (_ *time.Location, valid bool) {
	if offset == "" {
		return time.Local, true
	}
	t, err := time.Parse("Z07:00", offset)
	_, seconds := t.Zone()
	return time.FixedZone("", seconds), err == nil
}

func chooseFailover(all []replay.Failover, group, event string, when time.Time) (replay.Failover, error) {
	id := strings.ToUpper(strings.TrimSpace(event))
	switch i := slices.IndexFunc(all, func(f replay.Failover) bool { return f.Is(id) }); {
	case i >= 0:
		return all[i], nil
	case event != "":
		return replay.Failover{}, fmt.Errorf("no recorded failover of group %s includes the event %q; see: redfleet replay %[1]s --list", group, event)
	case !when.IsZero():
		return replay.Nearest(all, when), nil
	}
	return all[len(all)-1], nil
}
