package converge

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// RuleReplaying and ReasonReplaying explain why a start waits for a Replay.
const (
	RuleReplaying   = "replaying"
	ReasonReplaying = "preparing its data files, because the engine has a known bug that can change data when it loads an AOF"
)

// maxReplays limits the replays before one start, in case they end the agent or exhaust the node's memory.
const maxReplays = 3

// Replay describes a start that would load an AOF whose data the group may continue with. An engine with a known bug can
// get other data from that AOF than it had (hazard E7).
type Replay struct {
	// Wanted is unset for any other start.
	Wanted bool
	// FinalSnapshot is set if the snapshot provably has every write of the AOF.
	FinalSnapshot bool
	// MetEngineBug repeats the instance's Memory. The AOF may then lack a write that the snapshot has.
	MetEngineBug bool
}

func planReplay(g *fleet.InstanceGoal, in Instance, d fence.Decision, s Step) Replay {
	files, own := in.Disk.Files, in.Copies.Own()
	loadsAOF := files.AOF != newest.AOF{} && !s.SnapshotFirst && !s.AOFIsEmpty && (in.Site == nil || !in.Site.Saved)
	_, syncs := runningMaster(g, in, d) // a full sync replaces what it loads
	if !loadsAOF || syncs || in.Memory.Replays >= maxReplays {
		return Replay{}
	}
	// As for positions, a synchronous group relies only on its AOFs. A snapshot with another ID is from a full sync.
	savedLast := g.Synchronous == 0 && (files.SavedLast || in.Memory.Final.SavedIn(files))
	sameHistory := files.ReplID != "" && files.ReplID == own.ReplID && files.Offset >= own.Written
	return Replay{Wanted: true, FinalSnapshot: savedLast && sameHistory, MetEngineBug: in.Memory.MetEngineBug}
}
