//go:build integration || long

package fleettest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestStartWithABackup follows docs/operations/disaster-recovery.md: remove the group, move its
// directories aside, and put an RDB file on one node.
func TestStartWithABackup(t *testing.T) {
	t.Parallel()
	backup := snapshot(t)
	f := bring(t, cutNodes, nil)
	if err := f.Redis(index(t, f.WaitServing(servingIn).Master.Node)).Set(t.Context(), "newer", "x"); err != nil {
		t.Fatal(err)
	}
	none := fleet.Spec{Fleet: fleet.FleetSpec{Name: f.Name}, Groups: []fleet.GroupSpec{}}
	waittest.For(t, 2*servingIn, "the group is removed", isDone(t, f, take(t, f, fleet.SpecRecord{Format: fleet.Format, Spec: none}, fleet.RequestRemove, "main")))
	for i := 1; i <= cutNodes; i++ {
		data := f.AgentConfig(i).DataDir
		if err := os.Rename(apply.Dir(data, redisID), filepath.Join(data, "main-before")); err != nil {
			t.Fatal(err)
		}
	}
	putDump(t, f, 2, backup)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(cutNodes, nil)})
	checkData(t, f)
	allHold(t, f, 1)
}
