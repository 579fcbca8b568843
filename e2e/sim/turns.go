package sim

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// turns: of the operations that end by themselves, no two are under way in one group (one-at-a-time).
func (j *judge) turns() {
	busy := map[string]fleet.RequestKind{}
	for _, r := range j.w.requests() {
		if !brief(r) || !operation.Begun(r) {
			continue
		}
		for _, group := range r.Groups {
			if busy[group] != "" {
				j.w.fail("one-at-a-time", "%s and %s are under way in group %s at once", busy[group], r.Kind, group)
			}
			busy[group] = r.Kind
		}
	}
}

// takesTurns is false for the operations that run alongside the others by design.
func takesTurns(r fleet.Request) bool { return !r.Rotates() && r.Kind != fleet.RequestTLS }

func brief(r fleet.Request) bool {
	kind, _ := kinds.All().Of(r.Kind)
	return kind.Brief
}

// inTurn holds one transaction of a coordinator to the turns (one-at-a-time). An operation does not act
// while it is paused, nor in a group in which another one is under way; but one that ends by itself
// may act where one that does not stands still for it, and a rollout stands still for a change of members.
func (j *judge) inTurn(before, after *standing) {
	for _, r := range after.requests {
		for _, group := range actsIn(r, before, after) {
			if r.Paused != "" {
				j.w.fail("one-at-a-time", "%s acts in group %s while it is paused", r.Kind, group)
			}
			for _, other := range after.requests {
				if other.ID != r.ID && operation.Begun(other) && !other.Halted && takesTurns(r) && takesTurns(other) && slices.Contains(other.Groups, group) && (brief(other) || !brief(r) && other.Kind != fleet.RequestRollout) {
					j.w.fail("one-at-a-time", "%s acts in group %s while %s is under way there", r.Kind, group, other.Kind)
				}
			}
		}
	}
}

// actsIn are the groups in which an operation did something: those that it was asked for where it went on
// to another phase, and each whose record has a new mark of it. To be made, to say what it waits for and
// to end is nothing that a group notices.
func actsIn(r fleet.Request, before, after *standing) (groups []string) {
	for _, was := range before.requests {
		if was.ID == r.ID && was.Phase != fleet.RequestDone && was.Phase != r.Phase && operation.Begun(r) {
			groups = slices.Clone(was.Groups)
		}
	}
	for _, g := range after.groups {
		had := marks(r, before.group(g.Name))
		if slices.ContainsFunc(marks(r, g), func(mark string) bool { return !slices.Contains(had, mark) }) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// marks are what a group's record has of one operation.
func marks(r fleet.Request, g fleet.Group) (all []string) {
	if g.Members != nil && g.Members.Request == r.ID {
		all = append(all, "members")
	}
	if g.Members != nil && g.Members.Forget != nil {
		if token := g.Members.Forget.Token; token[:max(0, strings.LastIndex(token, "-"))] == r.ID {
			all = append(all, token)
		}
	}
	if g.Settings != nil && g.Settings.Request == r.ID {
		all = append(all, "settings")
	}
	if g.Adopted != nil && r.Kind == fleet.RequestAdopt && operation.Begun(r) && slices.Contains(r.Groups, g.Name) {
		all = append(all, "adopted")
	}
	return all
}

// standing is what Consul has of operations and groups at one moment.
type standing struct {
	requests []fleet.Request
	groups   []fleet.Group
}

func (w *World) standing() *standing {
	return &standing{requests: w.requests(), groups: listed[fleet.Group](w, keys.Groups())}
}

func (s *standing) group(name string) fleet.Group {
	for _, g := range s.groups {
		if g.Name == name {
			return g
		}
	}
	return fleet.Group{}
}

// requests are the operations that Consul has.
func (w *World) requests() []fleet.Request { return listed[fleet.Request](w, keys.Requests()) }

// listed are the records that Consul has under a prefix.
func listed[T any](w *World, prefix string) (all []T) {
	var pairs []struct{ Value []byte }
	_ = json.Unmarshal(w.consul.ask(http.MethodGet, "/v1/kv/"+prefix+"?recurse", nil).Body.Bytes(), &pairs) // else there are none
	for _, p := range pairs {
		var record T
		if json.Unmarshal(p.Value, &record) == nil {
			all = append(all, record)
		}
	}
	return all
}
