package clerk

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

const (
	// atOnce and largest limit the keys and bytes per transaction. largest allows for base64
	// (hazard K3) and fits a group of about 40 nodes.
	atOnce  = 32
	largest = 320 << 10
	// formingGap is the minimum update interval for a group that has never served. Such groups
	// change with every report, and many bootstrap together.
	formingGap = 15 * time.Second
)

// filing is a pending write of one key.
type filing struct {
	key string
	// says is cached to detect later changes.
	says any
	// steps write size bytes and must share a transaction.
	steps []consul.Op
	size  int
}

// file writes the routes, histories and excerpts that have changed.
func (c *Clerk) file(ctx context.Context, r Records, parts fleet.Parts, groups []string) (err error) {
	var due []filing
	histories := c.events.byGroup(c.Keys, r.Entries)
	entries := sync.OnceValue(func() map[string]consul.Entry { return byKey(r.Entries) })
	for _, group := range groups {
		if c.rests(r.World, group) {
			continue
		}
		if route, ok := parts.Route(group); ok {
			if spec := r.World.Spec; spec != nil {
				g, _ := spec.Spec.Group(group)
				route.LimitsClients = redisconf.LimitsClients(g.Config)
			}
			routed, err := c.route(route, len(r.World.Groups[group].Roster.Rotating) > 0, entries)
			if err != nil {
				return err
			}
			due = append(due, routed...)
		}
		if key, h := c.Keys.History(group), histories[group]; !reflect.DeepEqual(c.filed[key], h) {
			value, err := encodeHistory(h)
			if err != nil {
				return err
			}
			due = append(due, filing{key, h, []consul.Op{consul.Set(key, value)}, len(value)})
		}
		if key, e := c.Keys.Excerpt(group), parts.Excerpt(c.Keys, group, c.Name); !reflect.DeepEqual(c.filed[key], e.Unsigned()) {
			value, err := encodeExcerpt(e)
			if err != nil {
				return err
			}
			due = append(due, filing{key, e.Unsigned(), c.hold(key, value), len(value)}) // the lock shows readers that the copy is maintained
		}
	}
	return c.fileAll(ctx, due)
}

// fileAll writes due in batches. It skips keys that Consul rejects.
func (c *Clerk) fileAll(ctx context.Context, due []filing) (refused error) {
	for len(due) > 0 {
		var ops []consul.Op
		n, size := 0, 0
		for ; n < min(len(due), atOnce) && size+due[n].size <= largest; n++ {
			ops, size = append(ops, due[n].steps...), size+due[n].size
			delete(c.filed, due[n].key) // a write can succeed even if its response is lost
		}
		err := c.write(ctx, LabelFile, ops)
		if i := slices.IndexFunc(due[:n], func(f filing) bool { return f.key == failedAt(err) }); i >= 0 {
			due, refused = slices.Delete(due, i, i+1), err
			continue
		}
		if err != nil {
			return errors.Join(err, refused)
		}
		for _, f := range due[:n] {
			c.filed[f.key] = f.says
		}
		due = due[n:]
	}
	return refused
}

// rests reports whether formingGap defers a group's update. If not, it restarts the interval.
func (c *Clerk) rests(w fleet.World, group string) bool {
	last, filed := c.filed[c.Keys.Excerpt(group)].(fleet.Excerpt)
	if w.Groups[group].Phase == fleet.PhaseServing || last.Group != nil && last.Group.Phase == fleet.PhaseServing {
		delete(c.forming, group)
		return false
	}
	if filed && w.Now.Sub(c.forming[group]) < formingGap {
		return true
	}
	c.forming[group] = w.Now
	return false
}

// encodeExcerpt encodes e, or a TooLarge stub if e exceeds largest.
func encodeExcerpt(e fleet.Excerpt) ([]byte, error) {
	value, err := records.Encode(e)
	if len(value) > largest {
		return records.Encode(fleet.Excerpt{Format: fleet.Format, Name: e.Name, By: e.By, TooLarge: true})
	}
	return value, err
}

// encodeHistory encodes the newest events that fit, dropping trace events first.
func encodeHistory(events map[string]fleet.Event) ([]byte, error) {
	h := fleet.History{Format: fleet.Format, Events: maps.Clone(events)}
	for {
		if value, err := records.Encode(h); len(value) <= largest {
			return value, err
		}
		ids := slices.Sorted(maps.Keys(h.Events))
		if chatter := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !events[id].Chatter() }); len(chatter) > 0 {
			ids = chatter
		}
		for _, id := range ids[:(len(ids)+1)/2] {
			delete(h.Events, id)
		}
	}
}
