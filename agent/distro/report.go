package distro

import (
	"encoding/json"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Report limits. Adopted instances drop out, so the next `redfleet adopt` sees the rest.
const (
	// maxListed limits the units, and the total of monitored masters.
	maxListed = 32
	// maxPerList limits each list of reasons, replicas, peers or clients.
	maxPerList = 16
	// maxSecuredBytes limits the size of all units' users and TLS settings.
	maxSecuredBytes = 192 << 10
)

// reportable returns the instances in found that goal has not adopted, truncated to the report
// limits. It keeps the lowest ports, so that all nodes report the same groups. goal may be nil;
// found is not modified.
func reportable(found []fleet.Unmanaged, goal *fleet.Goal) (out []fleet.Unmanaged) {
	var instances []fleet.InstanceGoal
	if goal != nil {
		instances = goal.Instances
	}
	capacity, bytes := maxListed, 0
	for _, u := range found {
		if slices.ContainsFunc(instances, func(g fleet.InstanceGoal) bool { return g.Adopted != nil && g.Adopted.Unit == u.Unit }) {
			continue
		}
		if len(u.Users) > 0 || u.TLS != nil {
			text, _ := json.Marshal([]any{u.Users, u.TLS}) // every field can be encoded
			if bytes += len(text); bytes > maxSecuredBytes {
				u.Users, u.TLS = nil, nil
				u.Refused = []string{"its users and CA do not fit in the agent's report; adopt the other groups first, or delete unused users"}
			}
		}
		u.Refused, u.Warned = first(u.Refused, maxPerList), first(u.Warned, maxPerList)
		if u.Sentinel != nil {
			s := *u.Sentinel
			s.Masters = first(notAdopted(s.Masters, instances), capacity)
			s.Clients = first(s.Clients, maxPerList)
			u.Sentinel, capacity = &s, capacity-len(s.Masters)
		}
		out = append(out, u)
	}
	if len(out) <= maxListed {
		return out
	}
	place := func(u fleet.Unmanaged) int {
		if u.Kind == fleet.KindSentinel {
			return 0
		}
		return u.Addr.Port
	}
	slices.SortStableFunc(out, func(a, b fleet.Unmanaged) int { return place(a) - place(b) })
	more := fleet.Unmanaged{Unit: text.Count(len(out)-maxListed, "more unit"), Kind: fleet.KindRedis,
		Refused: []string{"they do not fit in the agent's report; adopt the other groups first"}}
	return append(out[:maxListed], more)
}

func notAdopted(masters []fleet.UnmanagedMaster, instances []fleet.InstanceGoal) (out []fleet.UnmanagedMaster) {
	for _, m := range masters {
		if !slices.ContainsFunc(instances, func(g fleet.InstanceGoal) bool {
			return g.Shared != nil && g.Monitor.MasterName == m.Name && slices.ContainsFunc(g.Servers, func(s fleet.Member) bool { return s.Addr == m.Addr })
		}) {
			m.Replicas, m.Peers = first(m.Replicas, maxPerList), first(m.Peers, maxPerList)
			out = append(out, m)
		}
	}
	slices.SortStableFunc(out, func(a, b fleet.UnmanagedMaster) int { return a.Addr.Port - b.Addr.Port })
	return out
}

func first[T any](list []T, n int) []T { return list[:min(n, len(list))] }
