package converge

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

func TestPlanReplay(t *testing.T) {
	replay, snapshot := Replay{Wanted: true}, Replay{Wanted: true, FinalSnapshot: true}
	for name, c := range map[string]struct {
		edit func(*fleet.InstanceGoal, *Instance)
		want Replay
	}{
		"an orderly stop":      {func(*fleet.InstanceGoal, *Instance) {}, snapshot},
		"a failed final save":  {func(_ *fleet.InstanceGoal, in *Instance) { in.Disk.Files.SavedLast = false }, replay},
		"an earlier offset":    {func(_ *fleet.InstanceGoal, in *Instance) { in.Disk.Files.Offset-- }, replay},
		"a full sync's file":   {func(_ *fleet.InstanceGoal, in *Instance) { in.Disk.Files.ReplID = "L2" }, replay},
		"a synchronous group":  {func(g *fleet.InstanceGoal, _ *Instance) { g.Synchronous = 1 }, replay},
		"no AOF":               {func(_ *fleet.InstanceGoal, in *Instance) { in.Disk.Files.AOF = newest.AOF{} }, Replay{}},
		"interrupted too much": {func(_ *fleet.InstanceGoal, in *Instance) { in.Memory.Replays = maxReplays }, Replay{}},
		"a running master": {func(g *fleet.InstanceGoal, in *Instance) {
			in.Servers = []fence.ServerView{{Addr: g.Servers[1].Addr, Role: fleet.RoleMaster}}
		}, Replay{}},
	} {
		g := fleet.InstanceGoal{Servers: []fleet.Member{{Node: "n1"}, {Node: "n2", Addr: fleet.Addr{Host: "n2", Port: 6379}}}}
		var in Instance
		in.Disk.Files = newest.Files{ReplID: "L1", Offset: 500, SavedLast: true, AOF: newest.AOF{Seq: 1}}
		in.Copies.Node = "n1"
		in.Copies.Answers = []newest.Answer{{Node: "n1", Position: newest.Position{ReplID: "L1", Offset: 700, Written: 500}}}
		c.edit(&g, &in)
		if got := planReplay(&g, in, fence.Decision{Start: true, Follow: g.Servers[1].Addr}, Step{}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
