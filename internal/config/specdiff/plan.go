// Package specdiff plans the effect of applying a spec. It compares the spec with the running fleet,
// encrypts passwords from files, and builds the spec record for Consul. It writes nothing.
package specdiff

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// recreateGroup is the advice appended when a running group cannot be changed in place.
const recreateGroup = "this cannot change while the group is serving. To recreate the group from its data on disk, run redfleet group remove, " +
	"then apply; this causes downtime"

// Plan is what applying a spec would do.
type Plan struct {
	// Make lists the groups to create, Keep the unchanged ones.
	Make, Keep []fleet.GroupSpec
	// Remake and Drop list groups that never served and are recreated or removed. Data maps them to
	// the nodes with their data; the data is kept, and the operator must confirm the group by name.
	Remake []fleet.GroupSpec
	Drop   []string
	Data   map[string][]string
	// Set lists serving groups whose directives change. Before ValidateSettings, any textual
	// difference counts.
	Set []Set
	// Reshape lists shape changes of serving groups. Groups in Reshape, Scale, TLS and Users are
	// also in Keep or Set.
	Reshape []Reshape
	// Scale lists size changes of serving clusters.
	Scale []Scale
	// TLS has a line per serving group whose TLS mode changes.
	TLS []Line
	// Again lists groups whose settings are reapplied even if unchanged.
	Again []string
	// Users lists serving groups that get the spec's users.
	Users []string
	// Restated is set if the stored spec needs updating even without an operation.
	Restated bool
	// Refused lists the rejected changes, a line per group.
	Refused []string
	// Missing are nodes of new groups whose agent has not reported yet.
	Missing []string
	// Files has the passwords that the spec names.
	Files secret.Files

	stored    fleet.Spec
	validated []Set
	refusals  []Line
	policies  []Line
}

// Compare plans the change to next. ComparePasswords and ValidateSettings complete the plan, as they
// need the key and the engine. made holds the groups as deployed, which can differ from the stored
// spec. again lists groups whose settings must be reapplied.
func Compare(next fleet.Spec, state fleet.State, deployed map[string]fleet.GroupSpec, again ...string) Plan {
	var now fleet.Spec
	if state.Spec != nil {
		now = state.Spec.Spec
	}
	p := Plan{Again: again, stored: now}
	for _, g := range next.Groups {
		old, known := now.Group(g.Name)
		_, recorded := state.Groups[g.Name]
		is, runs := deployed[g.Name]
		p.refuseUnknownPreferred(state, old, g)
		if known {
			g = p.onPolicies(state, old, g)
		}
		switch {
		case len(fleet.OpenOperations(state, g.Name, fleet.OperationRemove)) > 0:
			p.refuse(g.Name, "it is being removed; apply the spec again when redfleet status no longer lists it")
		case g.OpensDefault() && !mayStayOpen(state, old, g.Name):
			p.refuse(g.Name, "only a group that was adopted without a password can have open = true in [group.default_user], "+
				"and only until it is closed; remove that line")
		case (known || recorded) && neverServed(state, g.Name) && !adopting(state, g.Name):
			p.correct(state, old, deployed, p.onBackup(old, p.onCertificates(old, g)))
		case known:
			g = p.users(state, old, g)
			g = p.onCertificates(old, g)
			g = p.onBackup(old, g)
			g = p.onDrift(old, g)
			g = p.site(state, old, g)
			g = p.tls(state, old, g)
			p.compare(state, old, deployed, g)
		case recorded && runs && deployedAs(is, g):
			p.Keep, p.Restated = append(p.Keep, g), true
		case recorded:
			p.refuse(g.Name, "Consul has a record of this group but no spec, and this spec differs from the running group; match the "+
				"running configuration, use another name, or remove the group: redfleet group remove "+g.Name)
		default:
			p.Make = append(p.Make, g)
		}
	}
	for _, old := range now.Groups {
		switch _, stays := next.Group(old.Name); {
		case stays:
		case len(next.Groups) == 0: // more likely a truncated or outdated file than a request
			p.refuse(old.Name, "the new spec has no groups; to remove this one, run redfleet group remove "+old.Name+
				"; if your file is outdated, see redfleet spec show")
		case neverServed(state, old.Name):
			p.Drop = append(p.Drop, old.Name)
			p.noteData(state, old.Name)
		default:
			p.refuse(old.Name, "it is serving but missing from the new spec; to remove it, run redfleet group remove "+old.Name+
				", which keeps its data and updates the spec in Consul; if your file is outdated, see redfleet spec show")
		}
	}
	for _, g := range slices.Concat(p.Make, p.Remake) {
		if why := state.CannotHaveUsers(g); g.NeedsUsers() && why != "" {
			p.refuse(g.Name, why)
		}
	}
	p.Missing = missing(slices.Concat(p.Make, p.Remake), state)
	p.agentPorts(state)
	p.newWithTLS(state)
	p.refuseOversized(now, next)
	p.secureSites(state, next)
	p.RefuseSynchronous(state, next, CannotBeSynchronous)
	return p
}

// deployedAs reports whether a deployed group matches g, ignoring what goals lack.
func deployedAs(is, g fleet.GroupSpec) bool {
	return len(Differences(Folded(is.WithKeysOutsideGoalsOf(g)), Folded(g))) == 0
}

// compare plans the changes to a serving group.
func (p *Plan) compare(state fleet.State, old fleet.GroupSpec, deployed map[string]fleet.GroupSpec, next fleet.GroupSpec) {
	// Prefer affects only the initial master. ComparePasswords checks a password file's content,
	// whatever its path.
	p.Restated = p.Restated || (old.Password.File == "") != (next.Password.File == "")
	old = old.WithKeysOf(next, fleet.InitialKeys)
	is, known := deployed[next.Name]
	if !known {
		is = old
	}
	is = is.WithKeysOf(next, fleet.InitialKeys) // not in goals
	if is.Topology == fleet.Cluster || next.Topology == fleet.Cluster {
		if p.scale(state, old, is, next) {
			return
		}
		old, is = old.WithSizeOf(next), is.WithSizeOf(next)
	}
	if why := fixedInGroup(is, next); why != "" {
		p.refuse(next.Name, why)
		return
	}
	if p.reshape(state, old, is, next) {
		return
	}
	if p.Reshapes(next.Name) {
		old, is = old.WithShapeOf(next), is.WithShapeOf(next)
	}
	differs := Differences(old, next)
	was := old.WithDurability()
	if known {
		was = Folded(is).Config
	}
	switch {
	case onlySettings(old, next) && otherEngine(state, next) && !state.InRollout(next.Name):
		p.Set = append(p.Set, Set{Group: next, was: was})
	case len(differs) == 0 && known && !changing(state, next.Name) && len(otherDifferences(is, next)) > 0:
		p.refuse(next.Name, "the spec matches the one in Consul, but the running group differs: "+strings.Join(otherDifferences(is, next), "; ")+
			"; update the spec to match the running group, and apply it")
	case slices.Contains(p.Again, next.Name) && onlySettings(old, next),
		state.InRollout(next.Name) && len(differs) > 0 && onlySettings(old, next), // even if the rollout has not reached the group
		!state.InRollout(next.Name) && len(differs) == 0 && !was.Equal(next.WithDurability()):
		p.Set = append(p.Set, Set{Group: next, was: was})
	case len(differs) == 0:
		p.Keep = append(p.Keep, next)
	case known && !old.SameMembers(next) && replacing(state, next.Name) != "" &&
		len(Differences(Folded(is), Folded(next))) == 0:
		id := replacing(state, next.Name)
		p.refuse(next.Name, fmt.Sprintf("%s; this spec would undo the pending change of operation %s: add the new nodes to the spec, or "+
			"abort the operation first (redfleet operations abort %s)",
			strings.Join(differs, "; "), id, id))
	case known && was.Equal(next.WithDurability()) && len(Differences(Folded(is), Folded(next))) == 0:
		p.Keep, p.Restated = append(p.Keep, next), true // reverts a change that was never applied
	case onlySettings(old, next):
		p.Set = append(p.Set, Set{Group: next, was: was})
	default:
		p.refuse(next.Name, strings.Join(differs, "; ")+"; "+recreateAdvice(next))
	}
}

// changing reports whether the group has an open operation.
func changing(state fleet.State, name string) bool {
	return len(fleet.OpenOperations(state, name)) > 0
}

// replacing returns the ID of a node replacement in the group that can still be aborted, or "".
func replacing(state fleet.State, name string) string {
	for id, op := range state.Operations {
		if op.Kind == fleet.OperationReplace && op.Phase == fleet.OperationPending && len(op.Before) > 0 && slices.Contains(op.Groups, name) {
			return id
		}
	}
	return ""
}

// otherDifferences returns the differences, other than directives, between a deployed group and its
// spec. They remain if a correction arrived just as the group began serving.
func otherDifferences(is, next fleet.GroupSpec) []string {
	is, next = Folded(is.WithKeysOf(next, fleet.InitialKeys)), Folded(next)
	is.Config = next.Config
	return Differences(is, next)
}

func (p *Plan) refuse(group, why string) {
	p.Refused = append(p.Refused, fmt.Sprintf("group %q: %s", group, why))
	p.refusals = append(p.refusals, Line{Group: group, Nodes: []string{}, Effect: Refused, Reason: why})
}

// Refuse adds a group to those that cannot be changed.
func (p *Plan) Refuse(group fleet.GroupSpec, why string) {
	p.Keep = slices.DeleteFunc(p.Keep, func(g fleet.GroupSpec) bool { return g.Name == group.Name })
	if group.Topology != fleet.Cluster {
		why += "; " + recreateGroup
	}
	p.refuse(group.Name, why)
}

// missing returns the groups' nodes without a live agent.
func missing(groups []fleet.GroupSpec, state fleet.State) []string {
	nodes := map[string]bool{}
	for _, g := range groups {
		for _, n := range slices.Concat(g.Nodes, g.Sentinel.Nodes) {
			if !state.Reports[n].Alive {
				nodes[n] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(nodes))
}

// Differences describes each differing spec key with both values. Specs contain no secrets.
func Differences(old, next fleet.GroupSpec) []string {
	var out []string
	for _, l := range Diff(old, next) {
		out = append(out, fmt.Sprintf("%s is %s, not %s", l.Key, orUnset(l.From), orUnset(l.To)))
	}
	return out
}

func orUnset(v string) string {
	return cmp.Or(v, "not set")
}

// settings flattens a group to spec keys such as sentinel.quorum or config.maxmemory, ignoring node
// order.
func settings(g fleet.GroupSpec) map[string]string {
	out := map[string]string{}
	g.Nodes = slices.Sorted(slices.Values(g.Nodes))
	g.Sentinel.Nodes = slices.Sorted(slices.Values(g.Sentinel.Nodes))
	g.Engine, g.EngineVersion = g.EngineSpec().String(), ""
	data, err := json.Marshal(g)
	if err != nil {
		return out // cannot happen for a GroupSpec
	}
	tree := map[string]any{}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	if dec.Decode(&tree) == nil {
		byName(tree)
		flatten(out, "", tree)
	}
	return out
}

func flatten(out map[string]string, path string, tree map[string]any) {
	for k, v := range tree {
		if path != "" {
			k = path + "." + k
		}
		if sub, ok := v.(map[string]any); ok {
			flatten(out, k, sub)
			continue
		}
		text, err := json.Marshal(v)
		if err == nil && v != nil {
			out[k] = string(text)
		}
	}
}
