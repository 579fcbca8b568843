package specdiff

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// withChosenMemory completes both sides of a change with the group's chosen limit, as its goals have it.
func (s *Set) withChosenMemory(state fleet.State) {
	limit := state.ChosenMemory(state.Groups[s.Group.Name])
	s.was, s.Group.Config = s.was.WithChosenMemory(limit), s.Group.Config.WithChosenMemory(limit)
}

// whyTooLarge returns why the maxmemory of g cannot replace the one in was, or "". A limit may always be lowered.
func whyTooLarge(state fleet.State, was fleet.Directives, g fleet.GroupSpec) string {
	before, _ := redisconf.Size(was.Value("maxmemory"))
	limit, _ := redisconf.Size(g.Config.Value("maxmemory"))
	n := state.SmallestNode(g, state.Groups[g.Name].Cluster)
	if n.Bytes == 0 || limit <= n.PerServer() || limit <= before || g.Config.ChosenMemory() > 0 {
		return ""
	}
	return fmt.Sprintf("maxmemory of %s does not fit on %s, so the kernel would kill the server before it refuses writes; "+
		"add memory first, or leave room for a fork with %s", text.Bytes(limit), health.DescribeMemory(n), health.SafeSetting(n))
}

// ExceedsMemory reports whether the maxmemory of g is beyond the memory of one of its nodes.
func ExceedsMemory(state fleet.State, g fleet.GroupSpec) bool {
	return whyTooLarge(state, nil, g) != ""
}

// refuseNewBeyondMemory refuses the new groups whose maxmemory does not fit on a node that has reported.
func (p *Plan) refuseNewBeyondMemory(state fleet.State) {
	refuse := func(g fleet.GroupSpec) bool {
		why := whyTooLarge(state, nil, g)
		if why != "" {
			p.refuse(g.Name, why)
		}
		return why != ""
	}
	p.Make, p.Remake = slices.DeleteFunc(p.Make, refuse), slices.DeleteFunc(p.Remake, refuse)
}

// CannotKeepMemory returns why the leader must not change the settings of g or restart it, or "".
func CannotKeepMemory(state fleet.State, g fleet.GroupSpec) string {
	if !state.OldLeader || g.Config.WithoutChosenMemory().SetsMemory() || state.ChosenMemory(state.Groups[g.Name]) == 0 {
		return ""
	}
	return "the leader runs an older version, which would remove the group's chosen memory limit; " +
		"upgrade all coordinators first, or set maxmemory in [group.config]"
}

// MemoryWarnings returns the warnings about the groups of next that have no maxmemory.
func (p Plan) MemoryWarnings(state fleet.State, next fleet.Spec) (warnings []string) {
	for _, g := range slices.Concat(p.Make, p.Remake) {
		if state.OldLeader && !g.Config.SetsMemory() {
			warnings = append(warnings, "group "+g.Name+": the leader runs an older version, which chooses no memory limit; "+
				"set maxmemory in [group.config], or upgrade all coordinators first")
		}
	}
	parts := state.Parts()
	for _, g := range next.Groups {
		own := parts.Of(g.Name)
		own.Reports = state.Reports // includes the nodes that join
		for _, text := range health.MemoryWarnings(own, g) {
			warnings = append(warnings, "group "+g.Name+": "+text)
		}
	}
	return warnings
}

// MemoryNotes says which limit each new group of next will get, and offers one for each serving group that has none.
func (p Plan) MemoryNotes(state fleet.State, next fleet.Spec) (notes []string) {
	parts := state.Parts()
	for _, g := range next.Groups {
		rec := state.Groups[g.Name]
		n := state.SmallestNode(g, rec.Cluster)
		switch {
		case g.Config.SetsMemory():
		case slices.ContainsFunc(p.Make, func(made fleet.GroupSpec) bool { return made.Name == g.Name }):
			if !state.OldLeader && len(dataOn(state, g.Name)) == 0 {
				notes = append(notes, "group "+g.Name+" has no maxmemory, so its servers will be limited to half of the memory "+
					"of its smallest node; to choose the limit, set maxmemory in [group.config], or 0 for none")
			}
		case rec.Phase == fleet.PhaseServing && n.Bytes > 0 && parts.Of(g.Name).ChosenMemory(rec) == 0:
			notes = append(notes, fmt.Sprintf("group %s has no maxmemory, so it can grow until the kernel kills a server; "+
				"if its data fits, set %s, which leaves room for a fork on %s", g.Name, health.SafeSetting(n), n.Node))
		}
	}
	return notes
}
