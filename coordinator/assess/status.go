package assess

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// replicas returns the status of all servers except the master.
func (v *view) replicas() []fleet.ReplicaStatus {
	out := []fleet.ReplicaStatus{}
	var last *member
	if v.master == nil && !v.site.Dormant() {
		last = cmp.Or(v.followedMaster(), v.lastMaster())
	}
	for _, m := range v.servers {
		if m == v.master {
			continue
		}
		r := fleet.ReplicaStatus{Node: m.node, Addr: m.addr, Link: "down", Error: m.reply.code, LastMaster: m == last && !m.up}
		if m.up && m.inst.Redis.Role == fleet.RoleReplica {
			r.LagBytes = v.lagBytes(m)
			if m.inst.Redis.Link == "up" && (!v.site.Dormant() || m.site().Link) {
				r.Link = "up"
			}
		}
		out = append(out, r)
	}
	return out
}

func (v *view) sentinelList() []fleet.SentinelStatus {
	out := []fleet.SentinelStatus{}
	for _, m := range v.sentinels {
		out = append(out, fleet.SentinelStatus{Node: m.node, Addr: m.addr, OK: v.reachable(m)})
	}
	return out
}

// quorum returns nil for a group without sentinels.
func (v *view) quorum() *fleet.QuorumStatus {
	if !v.votes {
		return nil
	}
	q := &fleet.QuorumStatus{Required: v.g.Sentinel.Quorum, Majority: fleet.Majority(len(v.sentinels))}
	for _, m := range v.sentinels {
		if v.reachable(m) {
			q.Reachable++
		}
	}
	q.OK = q.Reachable >= max(q.Required, q.Majority)
	return q
}

// reachable reports whether sentinel m is up and reached by at least half of its running peers.
// Requiring all would let one partitioned sentinel make the rest unreachable.
func (v *view) reachable(m *member) bool {
	if !m.up {
		return false
	}
	others, reach := 0, 0
	for _, o := range live(v.sentinels) {
		if o == m {
			continue
		}
		others++
		if sentinelVote(o, m) == seesUp {
			reach++
		}
	}
	return 2*reach >= others
}
