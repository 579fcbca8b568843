package assess

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// findSlowDisk combines what the replicas in the set report about the disk of its master. It returns nil if none finds
// it slow.
func findSlowDisk(set fleet.InSyncReport, reporters []*member) (found *fleet.SlowDisk) {
	for _, m := range reporters {
		r := m.inst.Redis.InSync
		isMember := r.Term == set.Term && slices.Contains(set.Members, m.node)
		if !isMember || r.SlowDisk == nil || r.SlowDisk.Node != set.Master {
			continue
		}
		if found == nil {
			found = &fleet.SlowDisk{Node: set.Master, Fsync: r.SlowDisk.Fsync}
		}
		found.Faster = append(found.Faster, m.node)
	}
	return found
}

// slowDiskWarnings describes a master's slow disk, and a recent switchover away from one.
func (v *view) slowDiskWarnings() (warnings []string) {
	if v.inSync == nil {
		return nil
	}
	last := v.fleetState.LastSlowDiskSwitchover(v.g.Name)
	if age := v.fleetState.Now.Sub(last.Since); last.Phase == fleet.OperationDone && age < fleet.SlowDiskInterval {
		outcome := "check that disk"
		if last.Refused {
			outcome = "it failed; see: redfleet operations"
		}
		warnings = append(warnings, fmt.Sprintf("an automatic switchover away from the slow disk of %s ran at %s; %s",
			last.Node, last.Since.UTC().Format(time.TimeOnly+" MST"), outcome))
	}
	if slow := v.inSync.SlowDisk; slow != nil {
		advice := "the master is moved automatically at most once an hour"
		if v.g.OnSlowDisk == fleet.OnSlowDiskStay {
			advice = `it stays there because of on_slow_disk = "stay"`
		}
		warnings = append(warnings,
			fmt.Sprintf("slow disk: %s; %s. To move it now, run redfleet failover %s", slow, advice, v.g.Name))
	}
	return warnings
}

// ChecksOfSlowServer returns the checks that can fail only because one server takes too long to answer.
func ChecksOfSlowServer() []string {
	return []string{
		CheckInstances, CheckRoles, CheckLinks, CheckOffsets, CheckPeerAuth, CheckWritable, CheckServices, CheckInSync,
		sentinel.CheckMaster, sentinel.CheckReplicas, sentinel.CheckReach, sentinel.CheckFailover,
	}
}

// IsSlowServer reports whether the server on a node syncs each write and runs, but takes too long to answer its agent
// or its peers, while the group's other instances are up.
func IsSlowServer(state fleet.State, group, node string) bool {
	g, _ := specOf(state, group)
	v := newView(state, g)
	others := filter(v.servers, func(m *member) bool { return m.node != node })
	if len(others) == len(v.servers) || len(live(others)) < len(others) || len(live(v.sentinels)) < len(v.sentinels) {
		return false
	}
	m := v.servers[slices.IndexFunc(v.servers, func(m *member) bool { return m.node == node })]
	missesProbes := slices.ContainsFunc(others, func(other *member) bool {
		return slices.ContainsFunc(other.inst.Redis.Peers, func(p fleet.PeerProbe) bool {
			return p.Addr == m.addr && p.ErrorCode() == fleet.CodeUnreachable
		})
	})
	linked := !slices.ContainsFunc(others, func(other *member) bool { return other.inst.Redis.Link == "down" })
	return v.syncsWrites(m) && linked && (m.timedOut() || m.up && m.agentOnline() && missesProbes)
}

// ForSwitchover is like Group, but also names a master whose fsyncs may keep it from answering its agent.
func ForSwitchover(state fleet.State, group string) fleet.Assessment {
	a := Group(state, group)
	if g, found := specOf(state, group); found && a.Master == nil {
		v := newView(state, g)
		if m := v.lastMaster(); m != nil && len(v.claims) == 0 && m.timedOut() && v.syncsWrites(m) {
			a.Master = &fleet.MasterStatus{Node: m.node, Addr: m.addr}
		}
	}
	return a
}

func (v *view) syncsWrites(m *member) bool {
	g := v.fleetState.InstanceGoal(m.node, v.g.Name, fleet.KindRedis)
	return g != nil && g.Config.SyncsWrites()
}
