package fleet

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func decoded[T any](t *testing.T, text string) (v *T) {
	t.Helper()
	errtest.Must(t, json.Unmarshal([]byte(text), &v))
	return v
}

// The texts are those that 0.1.0 and 0.2.0 store, so they are not taken from the constants.
func TestCodeIsStoredOrDerivedFromLegacyText(t *testing.T) {
	t.Parallel()
	reason := func(text string) Code { return decoded[InstanceReport](t, text).ReasonCode() }
	problem := func(text string) Code { return decoded[Report](t, text).ProblemCode() }
	probe := func(text string) Code { return decoded[PeerProbe](t, text).ErrorCode() }
	waits := func(text string) Code { return decoded[TLSReport](t, text).WaitsCode() }
	what := func(text string) Code { return decoded[Event](t, text).WhatCode() }
	by := func(text string) Code { return decoded[Operation](t, text).ByCode() }
	parent := func(text string) Code { return Code(decoded[Operation](t, text).ParentID()) }
	for _, c := range []struct {
		read   func(string) Code
		record string
		want   Code
	}{
		{reason, `{"reason":"preflight found errors, so nothing new is installed here: timeout"}`, CodePreflightFailed},
		{reason, `{"reason":"it ends at each start, and is started again"}`, CodeCrashLoop},
		{reason, `{"reason":"INFO on 10.0.0.1:6379: not reachable: i/o timeout"}`, CodeTimeout},
		{reason, `{"reason":"it is loading its data"}`, ""},
		{reason, `{"reason":"exits after a timeout","reason_code":"crash-loop"}`, CodeCrashLoop},
		{problem, `{"problem":"Consul was restored from an older snapshot and lacks this node's last goal; the node keeps ` +
			`that goal until a coordinator has merged it (see redfleet events)"}`, CodeGoalDiverged},
		{problem, `{"problem":"reworded","problem_code":"goal-diverged"}`, CodeGoalDiverged},
		{problem, `{"problem":"the goal is of another fleet"}`, ""},
		{probe, `{"error":"PING on 10.0.0.1:6379: not reachable: connection refused"}`, CodeUnreachable},
		{probe, `{"error":"reworded","error_code":"unreachable"}`, CodeUnreachable},
		{probe, `{"error":"password refused"}`, ""},
		{waits, `{"waits":"its master goes first"}`, CodeWaitsForMaster},
		{waits, `{"waits":"reworded","waits_code":"waits-for-master"}`, CodeWaitsForMaster},
		{waits, `{"waits":"set-tls failed"}`, ""},
		{what, `{"what":"a planned failover was asked for"}`, CodeSwitchoverRequested},
		{what, `{"what":"reworded","code":"switchover-requested"}`, CodeSwitchoverRequested},
		{what, `{"what":"master is n2, was n1"}`, ""},
		{by, `{"by":"the coordinator"}`, CodeAutoRepair},
		{by, `{"by":"the coordinator, to bring masters apart"}`, CodeSpreadMasters},
		{by, `{"by":"systemd on n1, which is to stop redis-main"}`, CodeUnitStopping},
		{by, `{"by":"reworded","by_code":"auto-repair"}`, CodeAutoRepair},
		{by, `{"by":"ann@host"}`, ""},
		{parent, `{"by":"operation 01A"}`, "01A"},
		{parent, `{"by":"reworded","parent":"01A"}`, "01A"},
		{parent, `{"by":"ann@host"}`, ""},
	} {
		if got := c.read(c.record); got != c.want {
			t.Errorf("%s: got %q, want %q", c.record, got, c.want)
		}
	}
}

func TestSwitchoverEventIsRecognizedWithoutItsCode(t *testing.T) {
	t.Parallel()
	e := PlannedFailover(time.Unix(1, 0), "ann", "redfleet failover", "main", "n1")
	if e.Code = ""; !e.Planned("main", "n1") {
		t.Errorf("older agents would not recognize %q", e.What)
	}
}

func TestOverrideIgnoresStoredMarks(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]string{
		"n2": "n2",
		"n2 (tls and users need a newer coordinator)": "n2",
		" (tls and users need a newer coordinator)":   "",
		"(none: a standby needs a newer coordinator)": "",
	} {
		rec := SpecRecord{InitialMaster: map[string]string{"main": stored}}
		if got := rec.Override("main"); got != want {
			t.Errorf("%q is read as %q", stored, got)
		}
	}
}
