package spec

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestApplyLosesTheRace checks that a concurrently written spec is not overwritten.
func TestApplyLosesTheRace(t *testing.T) {
	s := admintest.NewSite(t)
	e := s.Editor()
	admintest.StoreSpec(s)
	err := e.Write(t.Context(), admintest.ShopRecord())
	if admin.ExitCode(err) != admin.ExitLocked {
		t.Errorf("creating: error %v with exit code %d", err, admin.ExitCode(err))
	}
	e = s.Editor()
	rec := admintest.ShopRecord()
	rec.InitialMaster = map[string]string{"main": "n3"}
	s.Put(s.Keys.Spec(), rec)
	if err = e.Write(t.Context(), admintest.ShopRecord()); admin.ExitCode(err) != admin.ExitLocked {
		t.Errorf("changing: error %v with exit code %d", err, admin.ExitCode(err))
	}
	if s.Spec().InitialMaster["main"] != "n3" {
		t.Error("the other one's spec is gone")
	}
}

// TestACorrectionLosesTheRace checks that a correction fails if the group started serving after the
// plan.
func TestACorrectionLosesTheRace(t *testing.T) {
	s := admintest.NewSite(t)
	admintest.StoreSpec(s)
	forms := fleet.Group{Format: fleet.Format, ID: "g", Name: "main", Topology: fleet.Sentinel, Phase: fleet.PhaseVerifying}
	s.Put(s.Keys.Group("main"), forms)
	e := s.Editor()
	next := admintest.ShopRecord()
	next.Spec.Groups[0].Port = 6390
	asked := []fleet.Operation{operation.New("r", "me", time.Now(), fleet.OperationRemake, []string{"main"})}
	seen, err := stillForming(t.Context(), s.Consul, "shop", asked)
	if err != nil || len(seen) != 1 {
		t.Fatalf("%v: %+v", err, seen)
	}
	admintest.StoreServingGroup(s)
	if err := e.WriteIf(t.Context(), next, seen, asked...); admin.ExitCode(err) != admin.ExitLocked {
		t.Errorf("it served when the spec was written: %v", err)
	}
	err = writeWhileForming(t.Context(), e, next, asked)
	if admin.ExitCode(err) != admin.ExitLocked || !strings.Contains(err.Error(), "has just started serving") {
		t.Errorf("it serves: %v", err)
	}
	s.Put(s.Keys.Group("main"), forms)
	if err := writeWhileForming(t.Context(), e, next, asked); err != nil || s.Spec().Spec.Groups[0].Port != 6390 {
		t.Errorf("it forms: %v", err)
	}
}

// TestRevisionsAreBounded checks that the oldest revisions are pruned, and that one recorded late
// keeps its position.
func TestRevisionsAreBounded(t *testing.T) {
	s := admintest.NewSite(t)
	on := func(port int) fleet.SpecRecord {
		rec := admintest.ShopRecord()
		rec.Spec.Groups[0].Port = port
		return rec
	}
	for port := range revisions.MaxRevisions + 2 {
		errtest.Must(t, s.Editor().Write(t.Context(), on(7000+port)))
	}
	errtest.Must(t, revisions.Record(t.Context(), s.Consul, on(1).Spec, revisions.Revision{Spec: on(2).Spec}, 1))
	history, err := History(t.Context(), s.Client(), HistoryRequest{}, admin.Unattended{})
	errtest.Must(t, err)
	if got := history.Revisions; len(got) != revisions.MaxRevisions || got[0].Number != 3 || got[0].Summary != "main port" {
		t.Errorf("%d revisions, the first is %+v", len(got), got[0])
	}
}
