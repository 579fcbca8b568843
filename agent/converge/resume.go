package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// FinalState is the state in which a replica was paused for a planned stop, with no failed command. Only a snapshot has the
// offset for a partial sync, so the next start may load one of exactly this state in place of the AOF.
type FinalState struct {
	ReplID string `json:"replid"`
	Offset int64  `json:"offset"`
	// AOFSize is the most that the AOF can have in that state. It is exceeded if the stop was abandoned.
	AOFSize int64 `json:"aof_size"`
	// AOFCreated identifies the AOF's base.
	AOFCreated int64 `json:"aof_created"`
}

// SavedIn reports whether the snapshot has that state, and the AOF nothing more.
func (f FinalState) SavedIn(files newest.Files) bool {
	sameAOF := files.AOF != newest.AOF{} && files.AOF.Created == f.AOFCreated && files.AOF.Size <= f.AOFSize
	return f.ReplID != "" && files.ReplID == f.ReplID && files.Offset == f.Offset && sameAOF
}

// continuesFrom reports whether a master would accept a partial sync.
func (f FinalState) continuesFrom(master fence.ServerView) bool {
	sameHistory := master.ReplID == f.ReplID || master.ReplID2 == f.ReplID && f.Offset < master.SecondOffset
	return sameHistory && f.Offset+1 >= master.BacklogStart
}

// agentWait is how long a boot fence that could use the final snapshot waits for its agent, which starts at the same time.
const agentWait = 10 * time.Second

// resumes reports whether a server can start from its final snapshot, with the AOF off until its agent turns it on.
func resumes(g *fleet.InstanceGoal, in Instance, d fence.Decision) bool {
	master, runs := runningMaster(g, in, d)
	final := in.Memory.Final
	return runs && g.Config.Persistent() && !in.Memory.Skips.Lacking &&
		final.SavedIn(in.Disk.Files) && final.continuesFrom(master)
}

// runningMaster returns the master that a starting replica will follow, if it is serving.
func runningMaster(g *fleet.InstanceGoal, in Instance, d fence.Decision) (fence.ServerView, bool) {
	addr := expectedMaster(g, in, d)
	for _, s := range in.Servers {
		if s.Addr == addr && s.Role == fleet.RoleMaster && !s.Loading && !s.Ending {
			return s, true
		}
	}
	return fence.ServerView{}, false
}
