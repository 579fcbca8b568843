package fleet

import (
	"strings"
	"testing"
)

func TestFaultResponsesReachAgents(t *testing.T) {
	t.Parallel()
	g := GroupSpec{Name: "main", OnReplicaError: OnReplicaErrorResync, OnSlowDisk: OnSlowDiskStay}
	if back := (GroupSpec{}).WithMonitor(g.Monitor()); back.OnReplicaError != g.OnReplicaError || back.OnSlowDisk != g.OnSlowDisk {
		t.Errorf("a goal restores %q and %q", back.OnReplicaError, back.OnSlowDisk)
	}
	if g.SameShape(GroupSpec{Name: "main"}) {
		t.Error("a change of the keys would not be applied")
	}
	if why := (Group{}).CannotJoin(g, Report{Node: "n4"}); !strings.Contains(why, "on_replica_error, and the agent on n4") {
		t.Errorf("an agent of 0.5.0 gets %q", why)
	}
	if why := (Group{}).CannotJoin(g, Report{Node: "n4", KnowsFaultResponses: true}); why != "" {
		t.Errorf("a current agent gets %q", why)
	}
}
