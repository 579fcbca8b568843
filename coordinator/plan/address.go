package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// hostOf returns a node's host for the next goals. Two members never share an address, because
// agents identify nodes in files by address. A node that took another's address is therefore
// updated together with that node.
func hostOf(state fleet.State, g fleet.GroupSpec, node string) string {
	stands := currentHost(state, g, node)
	if reported := announcedHost(state, g, node, stands); reported == stands || stands == "" {
		return reported
	}
	all := slices.Concat(g.Nodes, g.Sentinel.Nodes)
	was, will := map[string]string{}, map[string]string{}
	for _, n := range all {
		was[n] = currentHost(state, g, n)
		will[n] = announcedHost(state, g, n, was[n])
	}
	for range all { // a node that stays can block another's move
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

// announcedHost returns the host that a node announces. It returns stands, the host in the current
// goals, if the node has no report or peers still reach its instances there. In the latter case a
// second host is using the node's name (hazard M4), and following it would point the group away
// from a working server. A host that moved or was replaced is down at its old address.
func announcedHost(state fleet.State, g fleet.GroupSpec, node, stands string) string {
	r := state.Reports[node].Report
	if r.Address == "" {
		return stands
	}
	reported := elect.Announced(g, r, g.Port).Host
	if stands != "" && stands != reported && reached(state, g, node, stands) {
		return stands
	}
	return reported
}

// adoptedName returns the host name that a node was adopted with, or "". The node keeps it until it reports one of its
// own. It comes from the records, so it survives the loss of the node's disk.
func adoptedName(state fleet.State, g fleet.GroupSpec, adopted *fleet.Adoption, node string) string {
	if adopted == nil || g.Sentinel.Announce != fleet.AnnounceHostname || state.Reports[node].Report.Hostname != "" {
		return ""
	}
	hosts := []string{currentHost(state, g, node)}
	for _, i := range adopted.Instances {
		if i.Node == node {
			hosts = append(hosts, i.Addr.Host)
		}
	}
	for _, m := range adopted.Shared.Watching() {
		if m.Node == node {
			hosts = append(hosts, m.Addr.Host)
		}
	}
	host := cmp.Or(hosts...)
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return host
}

// currentHost returns a node's host in the current goals, or "".
func currentHost(state fleet.State, g fleet.GroupSpec, node string) string {
	for _, of := range nodes(state.Goals) {
		for _, inst := range state.Goals[of].Instances {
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

// reached reports whether a live peer gets replies from host that can be the node's. Replies from
// another member, or from a server without a password, do not count.
func reached(state fleet.State, g fleet.GroupSpec, node, host string) bool {
	if slices.ContainsFunc(state.Reports[node].Report.Instances, func(i fleet.InstanceReport) bool { return i.Stranger && i.Addr.Host == host }) {
		return false
	}
	answers := false
	for other, r := range state.Reports {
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

// probed reports whether the server at host answered the last probe in r.
func probed(r *fleet.RedisReport, host string) bool {
	return r != nil && slices.ContainsFunc(r.Peers, func(p fleet.PeerProbe) bool { return p.Addr.Host == host && p.Error == "" })
}

// counts reports whether the sentinel sees an instance at host as up.
func counts(s *fleet.SentinelReport, host string) bool {
	if s == nil {
		return false
	}
	seen := slices.Concat(s.Peers, s.Replicas, []fleet.SeenInstance{{Addr: s.Master, Flags: s.MasterFlags}})
	return slices.ContainsFunc(seen, func(s fleet.SeenInstance) bool { return s.Addr.Host == host && health.Reached(s.Flags) })
}
