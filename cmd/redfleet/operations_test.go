package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// TestOperations checks listing, pausing, resuming and aborting. Each change records an event, and
// a refused change writes nothing.
func TestOperations(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	s.run("operations").want(t, exitGood, "no operation is in progress", "")
	s.run("operations", "pause").want(t, exitOther, "", "no operation is in progress")
	before := s.spec()
	s.run("node", "remove", "n3", "--yes").want(t, exitGood, "operation ", "")
	id := onlyRequest(t, s).ID
	s.run("operations").want(t, exitGood, "removal of n3: pending", "")
	s.run("operations", "puase").want(t, exitUsage, "", `did you mean "pause"`)
	s.run("operations", "pause", "X").want(t, exitUsage, "", "there is no operation X")
	s.run("operations", "pause", "a", "b").want(t, exitUsage, "", "usage: redfleet operations pause [ID]")
	s.run("operations", "resume").want(t, exitOther, "", id+" is not paused")
	s.run("operations", "pause", strings.ToLower(id)).want(t, exitGood, "paused: removal of n3 ("+id+")", "")
	if op := onlyRequest(t, s); op.Paused != cmdutil.Username() {
		t.Errorf("the request is %+v", op)
	}
	s.run("operations").want(t, exitGood, "removal of n3: pending, paused by "+cmdutil.Username(), "")
	s.run("operations", "pause").want(t, exitOther, "", "already paused")
	s.run("operations", "resume").want(t, exitGood, "resumed: removal of n3 ("+id+")", "")
	s.run("operations", "abort").want(t, exitGood, "aborted: removal of n3", "")
	if diff := cmp.Diff(before.Spec, s.spec().Spec); diff != "" {
		t.Errorf("the spec is not what it was: %s", diff)
	}
	s.run("operations").want(t, exitGood, "no operation is in progress", "")
	s.run("operations", "abort", id).want(t, exitOther, "", id+" has already finished")
	var l operation.List
	out := s.run("operations", "--all", "-o", "json")
	if err := json.Unmarshal([]byte(out.stdout), &l); err != nil || len(l.Operations) != 1 || !l.Operations[0].Refused || l.Operations[0].By != cmdutil.Username() {
		t.Errorf("%v: %+v", err, out)
	}
	s.run("events").want(t, exitGood, "aborted: removal of n3", "")
}

func TestAbortDismissesAnInterruptedRestore(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	s.put(s.keys.Operation("A"), fleet.Operation{Format: fleet.Format, ID: "A", Kind: fleet.OperationRestore, Into: "main",
		Phase: fleet.OperationDone, Refused: true, Result: []byte(fleetstatus.PartialData)})
	for _, command := range []string{"status", "status main", "top", "top main"} {
		if out := s.run(strings.Fields(command)...); !strings.Contains(out.stdout, "redfleet operations abort A\n") {
			t.Errorf("no warning from %s: %+v", command, out)
		}
	}
	s.run("operations", "abort", "A").want(t, exitGood, "aborted: restore into main", "")
	if out := s.run("status"); strings.Contains(out.stdout, "interrupted") {
		t.Errorf("the warning remains: %+v", out)
	}
}

// TestApplyShowsEveryChange checks that apply lists each key that plan lists, including those that need no operation.
func TestApplyShowsEveryChange(t *testing.T) {
	s := newSite(t)
	s.run("apply", file(t, "spec.toml", shopSpec)).want(t, exitGood, "+ main", "")
	serve(t, s.client, "shop")
	next := file(t, "spec.toml", shopSpec+"on_drift = \"revert\"\nprefer = \"n2\"\n")
	plan, applied := s.run("plan", next), s.run("apply", next)
	for _, change := range []string{"~ main", "on_drift: leave → revert", "prefer: "} {
		if !strings.Contains(applied.stdout, change) {
			t.Errorf("apply does not show %q: %+v\nplan: %+v", change, applied, plan)
		}
	}
}

// TestAbortTakesTheSpecBack checks that abort restores the previous spec.
func TestAbortTakesTheSpecBack(t *testing.T) {
	const config = "durability = \"bounded\"\n[group.config]\nmaxmemory = \"64mb\"\n"
	for name, ask := range map[string]func(s *site){
		"a group is removed": func(s *site) { s.run("group", "remove", "main", "--yes").want(t, exitGood, "operation ", "") },
		"settings change": func(s *site) {
			s.run("apply", file(t, "spec.toml", shopSpec+strings.Replace(config, "64mb", "128mb", 1))).want(t, exitGood, "maxmemory", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			text := file(t, "spec.toml", shopSpec+config)
			s.run("apply", text).want(t, exitGood, "+ main", "")
			forming(t, s, s.spec().Spec, false)
			g := s.group("main")
			g.Phase = fleet.PhaseServing
			s.put(s.keys.Group("main"), g)
			ask(s)
			s.run("operations", "abort").want(t, exitGood, "aborted: ", "")
			s.run("apply", text).want(t, exitGood, "nothing to change", "")
			if op := onlyRequest(t, s); op.Phase != fleet.OperationDone {
				t.Errorf("the request is %+v", op)
			}
		})
	}
}

// TestAbortOfACorrection checks that abort restores a never-served group with its password, and
// drops its replacement.
func TestAbortOfACorrection(t *testing.T) {
	s := newSite(t)
	password := file(t, "password", planted+"\n")
	text := shopSpec + "password = { file = \"" + password + "\" }\n"
	spec := file(t, "spec.toml", text)
	s.run("apply", spec, "--initial-master", "n2").want(t, exitGood, "+ main", "")
	before := s.spec()
	for name, ask := range map[string]func(){
		"removed": func() { s.run("group", "remove", "main", "--yes").want(t, exitGood, "operation ", "") },
		"renamed": func() {
			s.run("apply", file(t, "renamed.toml", strings.Replace(text, `"main"`, `"orders"`, 1))).want(t, exitGood, "orders", "")
		},
		"corrected": func() {
			s.run("apply", file(t, "corrected.toml", shopSpec+"port = 6390\n")).want(t, exitGood, "main", "")
		},
	} {
		ask()
		s.run("operations", "abort").want(t, exitGood, "aborted: ", "")
		if diff := cmp.Diff(before, s.spec()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		s.run("apply", spec).want(t, exitGood, "nothing to change", "")
	}
}

// TestWhichOperation checks that an ID is required if several operations are open.
func TestWhichOperation(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	for _, id := range []string{"A", "B"} {
		op := fleet.Operation{Format: fleet.Format, ID: id, Kind: fleet.OperationReplace, Node: "n3", Phase: fleet.OperationLeaving}
		s.put(s.keys.Operation(id), op)
	}
	s.run("operations", "pause").want(t, exitUsage, "", "2 operations are in progress; specify an ID:\n  A  removal of n3: leaving")
	s.run("operations", "abort", "B").want(t, exitOther, "", "has already started")
	s.run("operations", "pause", "B").want(t, exitGood, "paused: removal of n3 (B)", "")
}

// TestAbortOfARestartLeavesTheSpec checks that a change of the spec since the request survives.
func TestAbortOfARestartLeavesTheSpec(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	before := s.spec()
	was := before.Spec.Groups[0]
	was.Config = fleet.Directives{"hz": {"77"}}
	s.put(s.keys.Operation("A"), fleet.Operation{Format: fleet.Format, ID: "A", Kind: fleet.OperationRollout, Groups: []string{"main"},
		Phase: fleet.OperationPending, Rollout: fleet.Rollout{Again: true}, Before: []fleet.GroupSpec{was}})
	s.run("operations", "-o", "json").want(t, exitGood, `"state": "queued"`, "")
	s.run("operations", "abort").want(t, exitGood, "aborted: rolling restart of main (A)", "")
	s.run("operations", "--all").want(t, exitGood, "rolling restart of main: aborted", "")
	if diff := cmp.Diff(before.Spec, s.spec().Spec); diff != "" {
		t.Errorf("the spec has changed: %s", diff)
	}
}
