package specdiff

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

const (
	synchronousNeeds = `durability = "synchronous" needs `
	keyDurability    = "durability"
	// levelMarker is the directive by which records show the level.
	levelMarker = "proc-title-template"
)

// RefuseSynchronous refuses each group of next that is getting synchronous durability, if why returns a reason for it.
// A serving group that keeps or lowers the level is never refused.
func (p *Plan) RefuseSynchronous(state fleet.State, next fleet.Spec, why func(fleet.State, fleet.GroupSpec) string) {
	for _, g := range next.Groups {
		if !g.IsSynchronous() {
			continue
		}
		if old, _ := p.stored.Group(g.Name); old.IsSynchronous() && (!neverServed(state, g.Name) || len(Diff(old, g)) == 0) {
			continue
		}
		if reason := why(state, g); reason != "" {
			p.refuse(g.Name, reason)
		}
	}
}

// CannotBeSynchronous returns why the instances of a group cannot take on synchronous durability now, or "".
func CannotBeSynchronous(state fleet.State, g fleet.GroupSpec) string {
	rec, recorded := state.Groups[g.Name]
	switch {
	case g.Durability != fleet.Synchronous:
		return "this value of " + levelMarker + ` is reserved; remove it, and set durability = "synchronous"`
	case rec.Adopted.Sharing() != nil:
		return synchronousNeeds + "sentinels that only redfleet manages; first run: redfleet adopt " + g.Name + " --leave-shared"
	case rec.Adopted.Unmoved(g), !recorded && adopting(state, g.Name):
		return synchronousNeeds + "all adopted instances to have moved to redfleet's units; first run: redfleet restart " + g.Name
	}
	for _, node := range nodesOf(g) {
		if need := unmetOnNode(state, g, node); need != "" {
			return synchronousNeeds + need
		}
	}
	return ""
}

// unmetOnNode returns a requirement of the level that one of the group's nodes does not meet, or "".
func unmetOnNode(state fleet.State, g fleet.GroupSpec, node string) string {
	r, server := state.Reports[node], state.InstanceGoal(node, g.Name, fleet.KindRedis)
	installed, _ := r.Report.Engine(g.EngineSpec())
	running, _ := state.RunningEngine(node, g.Name)
	driftedAOF := func(i fleet.InstanceReport) bool {
		return i.Group == g.Name && i.Redis != nil && slices.Contains(i.Redis.Drift, "appendonly")
	}
	switch {
	case !fleet.HasUsers(cmp.Or(g.EngineVersion, installed)), !fleet.HasUsers(running.Version):
		return "Redis 7.0 or Valkey, but Redis 6 is on " + node + ": upgrade the engine first"
	case neverServed(state, g.Name):
	case !r.Alive || r.Problem != "" || state.WhyUnresponsive(node) != "":
		return "every node of the group while it is turned on, but " + node + " is not reporting: bring it back or replace it first"
	case !slices.Contains(g.Nodes, node):
	case server == nil || server.Monitor == nil || len(server.Servers) != len(g.Nodes): // settings are applied before members change
		return "the group's servers and sentinels to be in place: change the members first, in a separate apply"
	case !server.Config.Persistent() || slices.ContainsFunc(r.Report.Instances, driftedAOF):
		return "the AOF, which is off on " + node + `: set appendonly = "yes" first, in a separate apply`
	}
	return ""
}

// ProxiesFor returns the names of the registered proxies that serve a group, or would serve a new one of that name.
func ProxiesFor(state fleet.State, group string) (running, down []string) {
	for _, name := range slices.Sorted(maps.Keys(state.Proxies)) {
		switch r := state.Proxies[name]; {
		case !mayServe(state, r, group):
		case r.Alive:
			running = append(running, name)
		default:
			down = append(down, name)
		}
	}
	return running, down
}

// mayServe reports whether a proxy's settings include a group, as far as its report shows.
func mayServe(state fleet.State, r fleet.ProxyRecord, group string) bool {
	if r.Report.Protocol >= 7 {
		return len(r.Report.Only) == 0 || slices.Contains(r.Report.Only, group)
	}
	serves := func(group string) bool {
		return slices.ContainsFunc(r.Report.Groups, func(p fleet.ProxyGroup) bool { return p.Group == group })
	}
	servesAll := true // and so presumably a new group too
	for name, rec := range state.Groups {
		servesAll = servesAll && (rec.Phase != fleet.PhaseServing || serves(name))
	}
	return servesAll || serves(group) || !r.Alive // one that is down does not list the groups that were created since
}

// LacksProxy returns why no running proxy would hold the replies of a synchronous group, or "".
func LacksProxy(state fleet.State, g fleet.GroupSpec) string {
	if running, _ := ProxiesFor(state, g.Name); len(running) > 0 {
		return ""
	}
	return synchronousNeeds + "a proxy, which holds each reply until the replicas have the data, but none is running for this group: " +
		"start one first"
}

// onlyOfSynchronous reports whether the settings have a directive only because they are those of a synchronous group.
// An adopted server may keep its value when the level is lowered.
func onlyOfSynchronous(settings map[string]engine.Setting, name string) bool {
	marker := fleet.Directives{levelMarker: {settings[levelMarker].Value}}
	return (name == levelMarker || name == "repl-diskless-load") && marker.Synchronous()
}

// nameLevel replaces the change of levelMarker with that of the level, and lists it first.
func (s *Set) nameLevel(stored fleet.Spec) {
	if s.was.Synchronous() == s.Group.IsSynchronous() {
		return
	}
	level := Directive{Name: keyDurability, To: string(s.Group.Durability), Live: true}
	if old, _ := stored.Group(s.Group.Name); old.Durability != s.Group.Durability {
		level.From = string(old.Durability)
	}
	s.Changes = slices.Insert(slices.DeleteFunc(s.Changes, func(d Directive) bool { return d.Name == levelMarker }), 0, level)
}
