package clerk

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// atOnce is how many keys are written before they count as filed: after an error no more than
// these are written again.
const atOnce = 32

// largest is the excerpt that fits a transaction (hazard K3): that of a group of some 40 nodes.
const largest = 320 << 10

// filing is a key that is to say something new.
type filing struct {
	key    string
	record any
	// says is what the next one is compared with.
	says any
}

// file writes what says something else than before.
func (c *Clerk) file(ctx context.Context, r Records, parts fleet.Parts, groups []string) error {
	var due []filing
	add := func(f filing) {
		if !reflect.DeepEqual(c.filed[f.key], f.says) {
			due = append(due, f)
		}
	}
	histories := c.events.byGroup(c.Keys, r.Entries)
	for _, group := range groups {
		if c.rests(r.World, group) {
			continue
		}
		excerpt, history := parts.Excerpt(c.Keys, group, c.Name), fleet.History{Format: fleet.Format, Events: histories[group]}
		add(filing{key: c.Keys.History(group), record: history, says: history})
		add(filing{key: c.Keys.Excerpt(group), record: excerpt, says: excerpt.Unsigned()})
	}
	for some := range slices.Chunk(due, atOnce) {
		var ops []consul.Op
		for _, f := range some {
			steps, err := c.steps(f)
			if err != nil {
				return err
			}
			ops = append(ops, steps...)
			delete(c.filed, f.key) // a write whose answer is lost may have happened
		}
		if err := c.write(ctx, LabelFile, ops); err != nil {
			return err
		}
		for _, f := range some {
			c.filed[f.key] = f.says
		}
	}
	return nil
}

// formingGap is how long the folder of a group that has never served stays as it is. Such a group has
// something new to say with each report, and many of them form at once.
const formingGap = 15 * time.Second

// rests tells that a group is not filed now, and else notes that it is.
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

func (c *Clerk) steps(f filing) ([]consul.Op, error) {
	value, err := records.Encode(f.record)
	excerpt, held := f.record.(fleet.Excerpt)
	if !held {
		return []consul.Op{consul.Set(f.key, value)}, err
	}
	if len(value) > largest { // it would hold up all others
		value, err = records.Encode(fleet.Excerpt{Format: fleet.Format, Name: excerpt.Name, By: excerpt.By, TooLarge: true})
	}
	return c.hold(f.key, value), err // its reader knows by that whether anybody keeps it
}

// events are those that were read, by key: an event never changes.
type events map[string]fleet.Event

// byGroup gives the events that name a group, by group and id.
func (known *events) byGroup(keys fleet.Keys, entries []consul.Entry) map[string]map[string]fleet.Event {
	now, out := events{}, map[string]map[string]fleet.Event{}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Key, keys.Events()) {
			continue
		}
		e, read := (*known)[entry.Key]
		if !read {
			e, _ = records.Decode[fleet.Event](entry.Key, entry.Value) // one that cannot be read names no group
		}
		now[entry.Key] = e
		for _, group := range e.Groups() {
			if out[group] == nil {
				out[group] = map[string]fleet.Event{}
			}
			own := e
			own.Group = group
			out[group][fleet.Base(entry.Key)] = own
		}
	}
	*known = now
	return out
}
