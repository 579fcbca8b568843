package data

import (
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/coordinator/recovery"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestSpecOutAgain checks that the file left by an interrupted run does not block a rerun.
func TestSpecOutAgain(t *testing.T) {
	r := RecoverRequest{SpecOut: filepath.Join(t.TempDir(), "fleet.toml")}
	found := recovery.Finding{Spec: fleet.SpecRecord{Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}}}}
	for range 2 {
		errtest.Must(t, r.specOutFree(found))
		errtest.Must(t, r.writeSpec(found))
	}
	if err := r.specOutFree(recovery.Finding{}); err == nil {
		t.Error("another file would be written over")
	}
}
