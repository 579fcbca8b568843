package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Reader is the read-only subset of the Consul client. It creates no session and writes nothing
// (hazard K6).
type Reader interface {
	List(ctx context.Context, prefix string, need ...string) ([]consul.Entry, error)
	Services(ctx context.Context, name string) ([]fleet.ServiceEntry, error)
}

var _ Reader = (*consul.Client)(nil)

// LoadState reads all of a fleet's records in one atomic request, plus each group's catalog entries
// if withServices is set. It returns only Consul errors; unreadable records go into State.Problems.
// It needs no access to secrets, which a viewer token hides.
func LoadState(ctx context.Context, r Reader, name string, now time.Time, withServices bool) (fleet.State, error) {
	entries, err := r.List(ctx, fleet.KeysOf(name).Prefix(), fleet.KeysOf(name).Open()...)
	if err != nil {
		return fleet.State{}, fmt.Errorf("reading the records of fleet %q: %w", name, err)
	}
	state := StateOf(name, entries, now)
	if !withServices {
		return state, nil
	}
	state = WithLeader(ctx, r, name, state)
	state.Services, err = Services(ctx, r, state.Spec)
	state.Silent = Silent(name, state.Services)
	return state, err
}

// WithLeader records that there is no leader if the lease does not exist. It queries Consul,
// because the lease may just be hidden from the token, which leaves the leader unknown.
func WithLeader(ctx context.Context, r Reader, name string, state fleet.State) fleet.State {
	if state.Leader != nil {
		return state
	}
	lease := fleet.KeysOf(name).Lease()
	if found, err := r.List(ctx, lease, lease); err == nil && len(found) == 0 {
		state.Leader = new(string)
	}
	return state
}

// Silent returns the services that do not respond to Consul's checks, keyed by fleet.QualifiedID.
func Silent(name string, entries []fleet.ServiceEntry) map[string]fleet.MissedCheck {
	out := map[string]fleet.MissedCheck{}
	for _, e := range entries {
		if placed, ours := strings.CutPrefix(e.ID, name+"-"); ours && e.Silence != nil {
			out[placed] = *e.Silence
		}
	}
	return out
}

// Services reads the catalog entries of every group of the spec. The list is
// never nil, which would mean "not read"; without a spec it is empty.
func Services(ctx context.Context, r Reader, spec *fleet.SpecRecord) ([]fleet.ServiceEntry, error) {
	all := []fleet.ServiceEntry{}
	if spec == nil {
		return all, nil
	}
	// A further connection pays off only with many groups, and the client keeps four.
	const groupsPerConnection, connections = 8, 4
	entries := make([][]fleet.ServiceEntry, len(spec.Spec.Groups))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(min(1+len(entries)/groupsPerConnection, connections))
	for i, g := range spec.Spec.Groups {
		reads.Go(func() (err error) {
			if entries[i], err = r.Services(ctx, g.Service); err != nil {
				return fmt.Errorf("reading service %q of group %q: %w", g.Service, g.Name, err)
			}
			return nil
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	return append(all, slices.Concat(entries...)...), nil
}

// StateOf builds a State from the entries under the fleet's prefix, without I/O. An unreadable
// record does not affect the others. Events, secrets and unknown keys are ignored.
func StateOf(name string, entries []consul.Entry, now time.Time) fleet.State {
	return (&Cache{}).StateOf(name, entries, now)
}

// StateOf is like the function StateOf but reuses unchanged records.
func (ca *Cache) StateOf(name string, entries []consul.Entry, now time.Time) fleet.State {
	ca.begin()
	keys := fleet.KeysOf(name)
	state := fleet.State{
		Now:        now,
		Groups:     map[string]fleet.Group{},
		Goals:      map[string]fleet.Goal{},
		Reports:    map[string]fleet.ReportRecord{},
		Operations: map[string]fleet.Operation{},
		Problems:   map[string]string{},
	}
	for _, e := range entries {
		switch {
		case e.Key == keys.Spec():
			state.Spec = ca.specOf(&state, keys, e, entries)
		case e.Key == keys.Locations():
			l, _ := Decode[fleet.Locations](e.Key, e.Value) // empty on failure, which must not stop the coordinator
			state.Locations = &l
		case e.Key == keys.Alerts():
			rec, _ := Decode[fleet.AlertRecord](e.Key, e.Value) // the leader replaces an unreadable one
			state.Alerts = rec.Firing
		case e.Key == keys.Control():
			if c, ok := decode[fleet.Control](&state, e); ok {
				state.Control = &c
			}
		case e.Key == keys.Lease():
			leader := ""
			if e.Session != "" {
				leader = string(e.Value)
			}
			state.Leader, state.OldLeader = &leader, isOlderLeader(e, fleet.Protocol)
			state.UnsupportedLeader = isOlderLeader(e, fleet.OldestProtocol)
		case strings.HasPrefix(e.Key, keys.Groups()):
			if g, err := ca.groups.read(e); err == nil {
				state.Groups[g.Name] = g
			} else {
				noteProblem(&state, e, err)
			}
		case strings.HasPrefix(e.Key, keys.Goals()):
			if g, err := ca.goals.read(e); err == nil {
				state.Goals[g.Node] = g
			} else {
				noteProblem(&state, e, err)
			}
		case strings.HasPrefix(e.Key, keys.Reports()):
			rep, err := ca.reports.read(e)
			addReport(&state, e, rep, err)
		case e.Key == keys.Proxy(fleet.Base(e.Key)):
			addProxy(&state, e)
		case strings.HasPrefix(e.Key, keys.Operations()):
			if op, ok := decode[fleet.Operation](&state, e); ok {
				state.Operations[op.ID] = op
			}
		}
	}
	lostGroups(&state, keys, entries)
	recordReportChanges(&state, keys, entries)
	return state
}

// recordReportChanges records the index at which each report's content last changed, since reports are also
// rewritten as heartbeats. A news key that does not match its report, as after a downgrade, is
// ignored.
func recordReportChanges(state *fleet.State, keys fleet.Keys, entries []consul.Entry) {
	for _, e := range entries {
		node, ours := strings.CutPrefix(e.Key, keys.NewsPrefix())
		if r, found := state.Reports[node]; ours && found && r.Report.News != 0 && strconv.FormatInt(r.Report.News, 10) == string(e.Value) {
			r.ChangeIndex = e.Index
			state.Reports[node] = r
		}
	}
}

// lostGroups flags groups that have a secret but no record. Both are created in one transaction, so
// the record was deleted and the group must not be treated as new (promise one-election).
func lostGroups(state *fleet.State, keys fleet.Keys, entries []consul.Entry) {
	if state.Spec == nil {
		return
	}
	secrets := map[string]bool{}
	for _, e := range entries {
		if strings.HasPrefix(e.Key, keys.Secret("")) && len(e.Value) > 0 {
			secrets[e.Key] = true
		}
	}
	for _, g := range state.Spec.Spec.Groups {
		key, sealed := keys.Group(g.Name), keys.Secret(g.Name)
		_, there := state.Groups[g.Name]
		if secrets[sealed] && !there && state.Problems[key] == "" {
			state.Problems[key] = fmt.Sprintf("%s is missing, but %s, which was created with it, exists: restore Consul's data, or recreate "+
				"the group on its existing data: note its password (redfleet credentials show %s), delete that key too (consul "+
				"kv delete), run redfleet group remove %s, then apply with that password", key, sealed, g.Name, g.Name)
		}
	}
}

// decode parses a record. It adds any error but ErrEmpty to state.Problems.
func decode[T any](state *fleet.State, e consul.Entry) (T, bool) {
	v, err := Decode[T](e.Key, e.Value)
	noteProblem(state, e, err)
	return v, err == nil
}

func noteProblem(state *fleet.State, e consul.Entry, err error) {
	if err != nil && !errors.Is(err, ErrEmpty) {
		state.Problems[e.Key] = err.Error()
	}
}

// specOf resolves the defaults, so that no reader has to.
func (ca *Cache) specOf(state *fleet.State, keys fleet.Keys, e consul.Entry, entries []consul.Entry) *fleet.SpecRecord {
	rec, index, err := ca.wholeSpec(keys, e, entries)
	if err != nil {
		noteProblem(state, e, err)
		return nil
	}
	if index != nil {
		noteOlderLeader(state, keys, entries, index.Version)
	}
	rec.Spec = rec.Spec.WithDefaults()
	return &rec
}

func addReport(state *fleet.State, e consul.Entry, rep fleet.Report, err error) {
	node := fleet.Base(e.Key)
	if node == "" {
		return
	}
	switch {
	case errors.Is(err, ErrEmpty):
		// Created for the watch; the node has not reported yet.
	case err != nil:
		state.Reports[node] = fleet.ReportRecord{Alive: e.Session != "", Index: e.Index, Problem: err.Error()}
	default:
		state.Reports[node] = fleet.ReportRecord{Report: rep, Alive: e.Session != "", Index: e.Index}
	}
}

// addProxy adds a proxy report. Errors stay out of state.Problems, which would stop the coordinator.
func addProxy(state *fleet.State, e consul.Entry) {
	report, err := Decode[fleet.ProxyReport](e.Key, e.Value)
	if errors.Is(err, ErrEmpty) || !fleet.ValidName(fleet.Base(e.Key)) {
		return
	}
	rec := fleet.ProxyRecord{Report: report, Alive: e.Session != ""}
	if err != nil {
		rec.Problem = err.Error()
	}
	state.Proxies = mergeMaps(state.Proxies, map[string]fleet.ProxyRecord{fleet.Base(e.Key): rec})
}

// Events returns the events in entries that concern group, or all if group is empty, keyed by ID.
// It accepts fleet-wide and per-group history. Unreadable events are skipped, since history is only
// informational.
func Events(keys fleet.Keys, group string, entries []consul.Entry) map[string]fleet.Event {
	out := map[string]fleet.Event{}
	for _, entry := range entries {
		switch {
		case entry.Key == keys.History(group):
			stored, _ := Decode[fleet.History](entry.Key, entry.Value)
			maps.Copy(out, stored.Events)
		case strings.HasPrefix(entry.Key, keys.Events()):
			e, err := Decode[fleet.Event](entry.Key, entry.Value)
			if err == nil && e.Kind != fleet.EventAudit && (group == "" || slices.Contains(e.Groups(), group)) {
				out[fleet.Base(entry.Key)] = e
			}
		}
	}
	for id, e := range out {
		e.Severity = e.EffectiveSeverity()
		out[id] = e
	}
	return out
}
