package clerk

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

const (
	// largestAsk is far more than the command writes.
	largestAsk = 1 << 10
	// longestBy is how much of who asks goes into the fleet's records.
	longestBy = 64
	// longestWithin is the most that `redfleet failover --timeout` takes.
	longestWithin = fleet.Duration(time.Hour)
	// longestKey is removed in any transaction. A longer one is left to who made it.
	longestKey = 1 << 10
)

// tidy takes over what was asked for, and removes the folders of groups that are gone and whatever
// else somebody has left there. What fails in one folder holds up no other.
func (c *Clerk) tidy(ctx context.Context, w fleet.World, groups []string) (err error) {
	var stray []consul.Op
	asked := map[string]bool{}
	c.names = slices.DeleteFunc(c.names, func(key string) (done bool) {
		group, _, _ := strings.Cut(strings.TrimPrefix(key, c.Keys.Folders()), "/")
		_, known := slices.BinarySearch(groups, group)
		switch {
		case key == c.Keys.Folders(), len(key) > longestKey, known && (key == c.Keys.Excerpt(group) || key == c.Keys.History(group)):
			return false
		case key == c.Keys.Route(fleet.Base(key)) && c.routed(w, fleet.Base(key)), strings.HasPrefix(key, c.Keys.Receivers()):
			return false
		case known && key == c.Keys.Ask(group, fleet.Base(key)) && isID(fleet.Base(key)):
			if asked[group] || moves(w, group) {
				return false // one at a time
			}
			asked[group], err = true, errors.Join(err, c.take(ctx, group, key, w.Now))
		case w.Spec == nil: // it is not known which groups there are
			return false
		default:
			stray = append(stray, consul.Delete(key))
			delete(c.filed, key)
		}
		return true
	})
	for some := range slices.Chunk(stray, 2*atOnce) {
		err = errors.Join(err, c.write(ctx, LabelFile, some))
	}
	return err
}

// routed: the group serves, or may do so while its record cannot be read. One that is made anew has no route
// until it serves again.
func (c *Clerk) routed(w fleet.World, group string) bool {
	return w.Groups[group].Phase == fleet.PhaseServing || w.Problems[c.Keys.Group(group)] != ""
}

func isID(name string) bool {
	_, err := ulid.ParseStrict(name)
	return err == nil
}

// moves: a failover of the group was asked for, and is not done.
func moves(w fleet.World, group string) bool {
	return slices.ContainsFunc(operation.Open(w), func(r fleet.Request) bool {
		return r.Kind == fleet.RequestFailover && slices.Contains(r.Groups, group)
	})
}

// take makes a request of what was asked for, and removes the ask, in one step. What is no ask, or one
// of another term, is only removed.
func (c *Clerk) take(ctx context.Context, group, key string, now time.Time) error {
	e, found, err := c.Client.Get(ctx, key)
	if err != nil || !found {
		return err
	}
	// Unlike a removal the check fails for a key that is gone: who asked may have taken it back just now.
	ops := []consul.Op{consul.CheckIndex(key, e.Index), consul.Delete(key)}
	if r, ok := requestOf(e, group, c.Held.Session(), now); ok {
		made, err := records.Encode(r)
		if err != nil {
			return err
		}
		ops = append(ops, consul.Create(c.Keys.Request(r.ID), made))
	}
	err = c.write(ctx, LabelTake, ops)
	if failedAt(err) == key {
		return nil // the watch tells of that write
	}
	return err
}

// requestOf believes nothing of an ask but what a failover of this one group needs. Its id is the
// coordinator's: ids give the requests of all groups their order.
func requestOf(e consul.Entry, group, term string, now time.Time) (fleet.Request, bool) {
	ask, err := records.Decode[fleet.Ask](e.Key, e.Value)
	if err != nil || len(e.Value) > largestAsk || ask.Term != term || !fleet.ValidName(ask.From) || ask.To != "" && !fleet.ValidName(ask.To) {
		return fleet.Request{}, false
	}
	by := slices.DeleteFunc([]rune(ask.By), func(r rune) bool { return !unicode.IsPrint(r) })
	r := operation.New(ulid.Make().String(), string(by[:min(len(by), longestBy)]), now, fleet.RequestFailover, []string{group})
	r.Ask, r.Node, r.To, r.Within = fleet.Base(e.Key), ask.From, ask.To, min(max(ask.Within, 0), longestWithin)
	r.Force = slices.DeleteFunc(ask.Force, func(check string) bool { return !fleet.ValidName(check) })
	return r, true
}
