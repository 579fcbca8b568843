package plan

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

// hostOf is where the goals have a node. No two members are ever at one address, since the
// agents tell by it which node a file means: a node that has taken another one's address is
// followed together with that one.
func hostOf(w fleet.World, g fleet.GroupSpec, node string) string {
	stands := standingHost(w, g, node)
	if told := toldHost(w, g, node, stands); told == stands || stands == "" {
		return told
	}
	all := slices.Concat(g.Nodes, g.Sentinel.Nodes)
	was, will := map[string]string{}, map[string]string{}
	for _, n := range all {
		was[n] = standingHost(w, g, n)
		will[n] = toldHost(w, g, n, was[n])
	}
	for range all { // one that stays can keep the next from moving
		next := maps.Clone(will)
		for _, n := range all {
			if slices.ContainsFunc(all, func(other string) bool { return will[other] == will[n] && was[other] != was[n] }) {
				next[n] = was[n]
			}
		}
		will = next
	}
	return will[node]
}

// toldHost is what a node announces; one that does not report now is where the goals that
// stand have it. So is one that reports another address while its fellows
// still reach what runs at the old one: then a second machine has the node's name, as can
// be when Consul has lost who had it (hazard M4), and goals that followed its report
// would lead the group's servers away from one that serves. A machine that was replaced
// or has moved is down at its old address, and is followed.
func toldHost(w fleet.World, g fleet.GroupSpec, node, stands string) string {
	r := w.Reports[node].Report
	if r.Address == "" {
		return stands
	}
	told := elect.Announced(g, r, g.Port).Host
	if stands != "" && stands != told && reached(w, g, node, stands) {
		return stands
	}
	return told
}

// standingHost is where the goals that stand have a node; empty where they do not name it.
func standingHost(w fleet.World, g fleet.GroupSpec, node string) string {
	for _, of := range nodes(w.Goals) {
		for _, inst := range w.Goals[of].Instances {
			if inst.Group != g.Name || inst.Assigned != fleet.Running {
				continue
			}
			if m, ok := inst.Server(node); ok {
				return m.Addr.Host
			}
			if m, ok := inst.SentinelOn(node); ok {
				return m.Addr.Host
			}
		}
	}
	return ""
}

// reached: a fellow whose agent lives gets answers from this host, and they can be the node's. They
// are not where another member is there now, or a server that asks for no password.
func reached(w fleet.World, g fleet.GroupSpec, node, host string) bool {
	if slices.ContainsFunc(w.Reports[node].Report.Instances, func(i fleet.InstanceReport) bool { return i.Stranger && i.Addr.Host == host }) {
		return false
	}
	answers := false
	for other, r := range w.Reports {
		if other == node || !r.Alive {
			continue
		}
		if elect.Announced(g, r.Report, g.Port).Host == host {
			return false
		}
		for _, i := range r.Report.Instances {
			if i.Group == g.Name && i.State == fleet.Running {
				answers = answers || counts(i.Sentinel, host) || len(g.Sentinel.Nodes) == 0 && probed(i.Redis, host)
			}
		}
	}
	return answers
}

// probed: the server at this host answered the last probe of this one's agent.
func probed(r *fleet.RedisReport, host string) bool {
	return r != nil && slices.ContainsFunc(r.Peers, func(p fleet.PeerProbe) bool { return p.Addr.Host == host && p.Error == "" })
}

// counts: the sentinel counts an instance at this host as up.
func counts(s *fleet.SentinelReport, host string) bool {
	if s == nil {
		return false
	}
	seen := slices.Concat(s.Peers, s.Replicas, []fleet.SeenInstance{{Addr: s.Master, Flags: s.MasterFlags}})
	return slices.ContainsFunc(seen, func(s fleet.SeenInstance) bool { return s.Addr.Host == host && health.Reached(s.Flags) })
}
