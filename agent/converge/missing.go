package converge

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// ExpectsFiles reports whether a group has served and stores its data, so that some node must have its files.
func ExpectsFiles(g *fleet.InstanceGoal) bool {
	return g.Seed == nil && (g.Config.Persistent() || g.Config.Saves())
}

// dataIsMissing reports whether a stopped server has neither data files nor a position, and knows of no node that does.
func dataIsMissing(g *fleet.InstanceGoal, in Instance) bool {
	hasFiles := in.Disk.Bytes > 0 || in.Disk.Dataset.Present || in.Disk.Files.AOF != newest.AOF{}
	if !ExpectsFiles(g) || hasFiles {
		return false
	}
	if len(g.Servers) == 1 || g.Monitor == nil && g.Cluster == nil { // its group records no positions
		neverSaved := !in.Disk.NoRole && (!g.Config.Persistent() || in.Memory.AOFWasOff)
		return !neverSaved && !slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return s.Answered })
	}
	copies := in.Copies
	copies.Answers = slices.DeleteFunc(slices.Clone(copies.Answers), func(a newest.Answer) bool {
		server, _ := g.Server(a.Node)
		silent := func(s fence.ServerView) bool { return s.Addr == server.Addr && !s.Answered }
		return (a.Running || a.Unavailable) && slices.ContainsFunc(in.Servers, silent) // it may predate the loss
	})
	return copies.Own().Blank && copies.AllBlank() && !slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool {
		hasSynced := !s.Loading && s.LinkDownFor >= 0
		return s.Answered && (s.Keys > 0 || s.Role == fleet.RoleMaster || hasSynced)
	})
}

// holdIfDataIsMissing replaces d while the group's volumes may only be unmounted, until the goal lets it start empty.
func holdIfDataIsMissing(g *fleet.InstanceGoal, in Instance, d fence.Decision) fence.Decision {
	// A shard exchanges positions on its servers, so a stopped master with data needs its replicas to start.
	servesNoSlots := g.Cluster != nil && d.Start && (d.Follow != fleet.Addr{} || d.Rule == cluster.RuleNoSlots)
	switch {
	case servesNoSlots || !dataIsMissing(g, in):
		return d
	case g.StartEmpty == nil && g.Cluster != nil:
		return fence.Hold(fence.RuleNoData, "its data is missing, and no other server of its shard is known to have a copy: "+
			"mount its disk or bring that server back; to give up the shard and all of its keys, see redfleet status")
	case g.StartEmpty == nil:
		return fence.Hold(fence.RuleNoData, "its data is missing, and no other server is known to have a copy: "+
			"mount its disk or bring that server back")
	case g.Monitor != nil || g.Cluster != nil:
		return d
	case g.StartEmpty.Master == g.Addr: // nothing else chooses the master of this topology
		return fence.Start(fence.RuleForced, fleet.Addr{}, "its group starts empty")
	}
	return fence.Hold("await-master", "its group starts empty: waiting for the master "+g.StartEmpty.Master.String())
}

// missingDataCode tells the coordinator what this node knows about a server that fence.RuleNoData holds.
func missingDataCode(m Memory, now time.Time) fleet.Code {
	switch {
	case m.Override.Allows(fence.RuleNoData, now):
		return fleet.CodeStartEmpty
	case m.HadData:
		return fleet.CodeDataLost
	}
	return fleet.CodeDataMissing
}
