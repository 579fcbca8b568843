package converge

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestSentinelsOfASynchronousGroupArePassive checks that each process is made passive once, and that a sentinel becomes
// active again when its group is no longer synchronous.
func TestSentinelsOfASynchronousGroupArePassive(t *testing.T) {
	for name, tc := range map[string]struct {
		synchronous int
		passive     bool
		passiveIn   string
		want        []Kind
	}{
		"an ordinary group":           {0, false, "", nil},
		"it becomes synchronous":      {1, false, "", []Kind{SetPassive}},
		"the change was interrupted":  {1, true, "", []Kind{SetPassive}},
		"the sentinel is passive":     {1, true, "i1", nil},
		"the sentinel has restarted":  {1, true, "i0", []Kind{SetPassive}},
		"it is no longer synchronous": {0, true, "i1", []Kind{SetPassive}},
		"also after an interruption":  {0, true, "", []Kind{SetPassive}},
	} {
		s := situationOf(fleet.KindSentinel).running()
		s.g.Synchronous, s.in.Sentinel = tc.synchronous, &Sentinel{}
		s.in.Memory.Passive, s.in.Memory.PassiveIn = tc.passive, tc.passiveIn
		s.wantSteps(t, name, tc.want...)
	}
}

// TestASynchronousServerExpectsASync checks that a starting server relies on a master only if another replica is linked
// to it.
func TestASynchronousServerExpectsASync(t *testing.T) {
	for _, linked := range []bool{false, true} {
		s := returningReplica()
		s.g.Synchronous = 1
		s.in.Servers = append(s.in.Servers, fence.ServerView{
			Addr: addr("n3", 6379), Answered: true, Role: fleet.RoleReplica, Master: addr("n2", 6379), LinkUp: linked,
		})
		if got := s.onlyStep(t, "a replica"); got.Synced != linked || (got.Lineage == "L1") != linked {
			t.Errorf("the other replica's link is up: %t, and the step is %+v", linked, got)
		}
	}
}

// TestAOFOfAnUnlinkedReplica checks that the AOF stays off while a full sync may follow. The exception is a synchronous
// group, in which a server that has loaded its snapshot is detached until it has a role.
func TestAOFOfAnUnlinkedReplica(t *testing.T) {
	for name, tc := range map[string]struct {
		synchronous int
		loaded      bool
		want        []Kind
	}{
		"it has started from its snapshot":  {0, true, nil},
		"in a synchronous group":            {1, true, []Kind{EnableAOF}},
		"the engine disabled it for a sync": {1, false, nil},
	} {
		s := situationOf(fleet.KindRedis).running()
		s.g.Synchronous, s.in.Redis = tc.synchronous, &Redis{Role: fleet.RoleReplica}
		s.in.Memory.LoadedRDB, s.in.Disk.PassedOver = tc.loaded, true
		s.wantSteps(t, name, tc.want...)
	}
}
