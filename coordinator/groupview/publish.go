package groupview

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

const (
	// maxTxnKeys and largest limit the keys and bytes per transaction. largest allows for base64
	// (hazard K3) and fits a group of about 40 nodes.
	maxTxnKeys  = 32
	maxTxnBytes = 320 << 10
	// formingInterval is the minimum update interval for a group that has never served. Such groups
	// change with every report, and many bootstrap together.
	formingInterval = 15 * time.Second
)

// pendingWrite is a pending write of one key.
type pendingWrite struct {
	key string
	// message is cached to detect later changes.
	message any
	// steps write size bytes and must share a transaction.
	steps []consul.Op
	size  int
}

// publishGroups writes the routes, histories and excerpts that have changed.
func (p *Publisher) publishGroups(ctx context.Context, r Records, parts fleet.Parts, groups []string) (err error) {
	var due []pendingWrite
	histories := p.events.byGroup(p.Keys, r.Entries)
	entries := sync.OnceValue(func() map[string]consul.Entry { return byKey(r.Entries) })
	for _, group := range groups {
		if p.isDeferred(r.State, group) {
			continue
		}
		if route, ok := parts.Route(group); ok {
			if spec := r.State.Spec; spec != nil {
				g, _ := spec.Spec.Group(group)
				route.LimitsClients = redisconf.LimitsClients(g.Config)
				route.KeyEvents = strings.ContainsAny(strings.Join(g.Config["notify-keyspace-events"], ""), "KE")
			}
			routed, err := p.route(route, len(r.State.Groups[group].UserList.Rotating) > 0, entries)
			if err != nil {
				return err
			}
			due = append(due, routed...)
		}
		if key, h := p.Keys.History(group), histories[group]; !reflect.DeepEqual(p.published[key], h) {
			value, err := encodeHistory(h)
			if err != nil {
				return err
			}
			due = append(due, pendingWrite{key, h, []consul.Op{consul.Set(key, value)}, len(value)})
		}
		if key, v := p.Keys.GroupView(group), parts.GroupView(p.Keys, group, p.Name); !reflect.DeepEqual(p.published[key], v.WithoutHeartbeat()) {
			value, err := encodeGroupView(v)
			if err != nil {
				return err
			}
			due = append(due, pendingWrite{key, v.WithoutHeartbeat(), p.lockOps(key, value), len(value)}) // the lock shows readers that the copy is maintained
		}
	}
	return p.writePending(ctx, due)
}

// writePending writes due in batches. It skips keys that Consul rejects.
func (p *Publisher) writePending(ctx context.Context, due []pendingWrite) (refused error) {
	for len(due) > 0 {
		var ops []consul.Op
		n, size := 0, 0
		for ; n < min(len(due), maxTxnKeys) && size+due[n].size <= maxTxnBytes; n++ {
			ops, size = append(ops, due[n].steps...), size+due[n].size
			delete(p.published, due[n].key) // a write can succeed even if its response is lost
		}
		err := p.write(ctx, LabelFile, ops)
		if i := slices.IndexFunc(due[:n], func(f pendingWrite) bool { return f.key == failedAt(err) }); i >= 0 {
			due, refused = slices.Delete(due, i, i+1), err
			continue
		}
		if err != nil {
			return errors.Join(err, refused)
		}
		for _, f := range due[:n] {
			p.published[f.key] = f.message
		}
		due = due[n:]
	}
	return refused
}

// isDeferred reports whether formingInterval defers a group's update. If not, it restarts the interval.
func (p *Publisher) isDeferred(state fleet.State, group string) bool {
	last, stored := p.published[p.Keys.GroupView(group)].(fleet.GroupView)
	if state.Groups[group].Phase == fleet.PhaseServing || last.Group != nil && last.Group.Phase == fleet.PhaseServing {
		delete(p.forming, group)
		return false
	}
	if stored && state.Now.Sub(p.forming[group]) < formingInterval {
		return true
	}
	p.forming[group] = state.Now
	return false
}

// encodeGroupView encodes v, or a TooLarge stub if v exceeds largest.
func encodeGroupView(v fleet.GroupView) ([]byte, error) {
	value, err := records.Encode(v)
	if len(value) > maxTxnBytes {
		return records.Encode(fleet.GroupView{Format: fleet.Format, Name: v.Name, By: v.By, TooLarge: true})
	}
	return value, err
}

// encodeHistory encodes the newest events that fit, dropping trace events first.
func encodeHistory(events map[string]fleet.Event) ([]byte, error) {
	h := fleet.History{Format: fleet.Format, Events: maps.Clone(events)}
	for {
		if value, err := records.Encode(h); len(value) <= maxTxnBytes {
			return value, err
		}
		ids := slices.Sorted(maps.Keys(h.Events))
		if traceEvents := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !events[id].IsTraceOnly() }); len(traceEvents) > 0 {
			ids = traceEvents
		}
		for _, id := range ids[:(len(ids)+1)/2] {
			delete(h.Events, id)
		}
	}
}
