package positions

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// A group whose master dies before the other agents have seen it must still reach a majority.
func TestReplicaCountsOnceItHasSynced(t *testing.T) {
	for linkDownFor, want := range map[time.Duration]bool{-time.Second: false, time.Second: true} {
		dir := t.TempDir()
		store, err := state.Open(dir)
		errtest.Must(t, err)
		in := &Input{Goal: fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis, Monitor: &fleet.Monitor{}}}
		tracker := &Tracker{DataDir: dir, Store: store,
			Disk: func(fleet.InstanceGoal, converge.Memory) (converge.Disk, error) { return converge.Disk{}, nil }}
		local := Load(dir, store, &in.Goal, converge.Memory{})
		ro := round{Tracker: tracker, Local: &local, in: in}
		ro.observeServer(t.Context(), redis.Info{Role: fleet.RoleReplica, ReplID: "first", LinkDownFor: linkDownFor})
		ro.remember(t.Context(), nil)

		stored := Load(dir, store, &in.Goal, converge.Memory{})
		if got := stored.memory.Answer("n2", false).Counts; got != want {
			t.Errorf("with a link that is down for %s, the node counts: %t, want %t", linkDownFor, got, want)
		}
	}
}

func TestEachNodeVotesOnce(t *testing.T) {
	local := Local{goal: &fleet.InstanceGoal{
		Servers:   []fleet.Member{{Node: "n2"}, {Node: "n1"}},
		Sentinels: []fleet.Member{{Node: "n1"}, {Node: "n2"}, {Node: "n3"}},
	}}
	if got, want := local.voters(), []string{"n1", "n2", "n3"}; !slices.Equal(got, want) {
		t.Errorf("the voters are %v, want %v", got, want)
	}
}

// A crashed master's agent fails over only to a replica whose published answer is eligible.
func TestChangeOfEligibilityWakesTheTracker(t *testing.T) {
	for _, barred := range []bool{true, false} {
		var tracker Tracker
		in := Input{Facts: converge.Instance{Memory: converge.Memory{RaisePriority: barred}}}
		tracker.Update(in)
		if tracker.Update(in); len(tracker.wake) != 0 {
			t.Fatal("woken without a change")
		}
		in.Facts.Memory.RaisePriority = !barred
		if tracker.Update(in); len(tracker.wake) == 0 {
			t.Errorf("not woken when barred changed to %t", !barred)
		}
	}
}
