package coordinator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withoutUnformable returns state without the new groups that cannot be formed yet, so that they block no other
// group, and events with the reasons. For example, a group's password cannot be decrypted, or some
// agent has not reported since a restore.
func (t *term) withoutUnformable(state fleet.State) (fleet.State, []fleet.Event) {
	if state.Spec == nil {
		return state, nil
	}
	var events []fleet.Event
	refused := map[string]string{}
	for of, given := range state.Spec.Passwords {
		group, _, _ := strings.Cut(of, fleet.UserPassword("", ""))
		if _, formed := state.Groups[group]; formed || given == "" {
			continue
		}
		if _, err := t.key.Decrypt(given, "another key"); err != nil {
			refused[group] = fmt.Sprintf("the password applied for the group cannot be used: %v; start the coordinators with the key that encrypted it", err)
		}
	}
	for _, g := range state.Spec.Spec.Groups {
		if _, formed := state.Groups[g.Name]; !formed && g.NeedsUsers() {
			if why := cmp.Or(state.CannotHaveUsers(g), state.Spec.Unsealed(g)); why != "" {
				refused[g.Name] = why
			}
		}
		if _, formed := state.Groups[g.Name]; !formed {
			if _, err := t.adoptedSentinelPassword(state, g.Name); err != nil {
				refused[g.Name] = fmt.Sprintf("the password of its sentinels cannot be used: %v; "+
					"run redfleet group remove %s, and adopt the group again", err, g.Name)
			}
		}
		if _, formed := state.Groups[g.Name]; !formed && (g.NeedsUsers() || g.UsesTLS()) {
			if why := t.whyCannotDecrypt(state, g); why != "" {
				refused[g.Name] = why
			}
		}
	}
	if node, found := unreportedNode(state, t.epochs.restored); found {
		for _, g := range state.Spec.Spec.Groups {
			if _, formed := state.Groups[g.Name]; !formed {
				refused[g.Name] = fmt.Sprintf("Consul was restored from an older snapshot, and the agent of %s has not reported since: "+
					"the group may have been formed after that snapshot; the election waits for the report", node)
			}
		}
	}
	if why := t.staleKey(state); why != "" {
		for _, g := range state.Spec.Spec.Groups {
			if _, formed := state.Groups[g.Name]; !formed && refused[g.Name] == "" {
				refused[g.Name] = why
			}
		}
	}
	for _, g := range state.Spec.Spec.Groups {
		if _, formed := state.Groups[g.Name]; !formed && g.UsesTLS() && t.ca.err != nil && refused[g.Name] == "" {
			refused[g.Name] = "the fleet CA cannot sign the group's issuer: " + t.ca.err.Error()
		}
	}
	for group, why := range refused {
		if t.refused[group] != why {
			events = append(events, fleet.Event{At: state.Now, Group: group, What: "group " + group + " cannot be created yet", Why: why})
		}
	}
	t.refused = refused
	if len(refused) == 0 {
		return state, nil
	}
	rec := *state.Spec
	rec.Spec.Groups = slices.DeleteFunc(slices.Clone(rec.Spec.Groups), func(g fleet.GroupSpec) bool { return refused[g.Name] != "" })
	state.Spec = &rec
	return state, events
}

// unreportedNode returns a live node that has not reported since the restore at index restored (0 if
// none). The node may hold a group that the restored records lack, so elections must wait (promise
// one-election, hazard K5). Agents report when their watches reconnect, and at least every 100 s.
func unreportedNode(state fleet.State, restored uint64) (node string, found bool) {
	for _, name := range slices.Sorted(maps.Keys(state.Reports)) {
		if r := state.Reports[name]; r.Alive && r.Index <= restored {
			return name, true
		}
	}
	return "", false
}
