package operation_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/redfleet/redfleet/coordinator/operation"
	all "github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// toy returns a minimal Kind with three phases, each of which waits until it is set in crier.
// Package operation handles scheduling, pauses and interruptions.
func toy(announced map[fleet.OperationPhase]bool) operation.Kind {
	phases := []fleet.OperationPhase{"one", "two"}
	return operation.Kind{
		Name: "toy", Phases: phases, Describe: func(op fleet.Operation) string { return "a toy goes through " + strings.Join(op.Groups, ", ") },
		Next: func(state fleet.State, op fleet.Operation, _ operation.Options) (operation.Step, bool) {
			next := map[fleet.OperationPhase]fleet.OperationPhase{fleet.OperationPending: "one", "one": "two"}[op.Phase]
			switch {
			case !announced[op.Phase]:
				return operation.Wait(op, "waiting for the crier")
			case next == "":
				return operation.Finish(state, op, false, "done")
			}
			return operation.Advance(state, op, next, "")
		},
		KeepsSpec: true,
	}
}

func kinds(announced map[fleet.OperationPhase]bool) operation.Kinds {
	brief, successor := toy(announced), toy(announced)
	brief.Name, brief.Brief, brief.KeepsSpec = "brief", true, false
	successor.Name, successor.Inherits = "heir", true
	repairer := successor
	repairer.Name, repairer.Repairs = "repairer", true
	return operation.Kinds{toy(announced), brief, successor, repairer}
}

func output(phases ...fleet.OperationPhase) map[fleet.OperationPhase]bool {
	out := map[fleet.OperationPhase]bool{}
	for _, p := range phases {
		out[p] = true
	}
	return out
}

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// stateWith builds a State from operations written as "id kind phase groups".
func stateWith(list ...string) fleet.State {
	state := fleet.State{Now: now, Spec: &fleet.SpecRecord{}, Operations: map[string]fleet.Operation{}, Groups: map[string]fleet.Group{}}
	for _, line := range list {
		f := strings.Fields(line)
		op := operation.New(f[0], "me", now, fleet.OperationKind(f[1]), f[3:])
		op.Phase = fleet.OperationPhase(f[2])
		if n := len(op.Groups) - 1; n > 0 && op.Groups[n] == "paused" {
			op.Groups, op.Paused = op.Groups[:n], "me"
		}
		state.Operations[op.ID] = op
	}
	return state
}

// notify formats the operations that s writes.
func notify(s operation.Step) string {
	var out []string
	for _, op := range s.Operations {
		out = append(out, strings.TrimSuffix(fmt.Sprintf("%s %s %s%s", op.ID, op.Phase, op.Waits, op.Outcome), " "))
	}
	return strings.Join(out, "\n")
}

// TestNext checks the scheduling order. Operations that share a group never act concurrently.
func TestNext(t *testing.T) {
	all := output("made", "one", "two")
	for name, tc := range map[string]struct {
		open      []string
		announced map[fleet.OperationPhase]bool
		want      string
	}{
		"nothing is open":                    {nil, all, ""},
		"one begins":                         {[]string{"a toy made g"}, all, "a one"},
		"one continues":                      {[]string{"a toy one g"}, all, "a two"},
		"one ends":                           {[]string{"a toy two g"}, all, "a done done"},
		"what is done stays so":              {[]string{"a toy done g"}, all, ""},
		"one waits":                          {[]string{"a toy one g"}, nil, "a one waiting for the crier"},
		"the oldest begins":                  {[]string{"b toy made g", "a toy made g"}, all, "a one"},
		"the other one waits":                {[]string{"b toy made g", "a toy made g"}, output("one"), "a made waiting for the crier"},
		"one that has begun goes first":      {[]string{"b toy one g", "a toy made g"}, output("made"), "a made waiting for b (a toy goes through g)"},
		"in other groups both go on":         {[]string{"b toy one h", "a toy made g"}, output("made"), "a one"},
		"one group of several is enough":     {[]string{"b toy one h g", "a toy made f g"}, output("made"), "a made waiting for b (a toy goes through h, g)"},
		"a brief one goes before":            {[]string{"a toy one g", "b brief made g"}, output("made", "one"), "b one"},
		"it has others stand still":          {[]string{"a toy one g", "b brief two g"}, output("one"), "b two waiting for the crier"},
		"and not in other groups":            {[]string{"a toy one g", "b brief two h"}, output("one"), "b two waiting for the crier"},
		"of two brief ones the older":        {[]string{"b brief made g", "a brief made g"}, all, "a one"},
		"of two brief ones who has begun":    {[]string{"b brief one g", "a brief made g"}, output("made"), "a made waiting for b (a toy goes through g)"},
		"an heir does not wait":              {[]string{"a heir one g", "b heir made g"}, all, "b one"},
		"but for one that is paused":         {[]string{"a heir one g paused", "b heir made g"}, all, "b made waiting for a (a toy goes through g), which is paused: redfleet operations resume a"},
		"nor does an older one":              {[]string{"b heir one g", "a heir made g"}, all, "a one"},
		"until it can begin, the other does": {[]string{"a heir one g", "b heir made g"}, output("one"), "b made waiting for the crier"},
		"what is left is the newer one's":    {[]string{"a heir one g", "b heir one g"}, output("one"), "a one waiting for b (a toy goes through g)"},
		"others wait for an heir":            {[]string{"a heir one g", "b toy made g"}, output("made"), "b made waiting for a (a toy goes through g)"},
		"of those that go on the oldest":     {[]string{"b toy one h", "c toy one i", "a toy one g"}, all, "a two"},
		"an unknown kind that has begun":     {[]string{"a rotate one g"}, all, `a done this coordinator does not support operations of kind "rotate"`},
		"an heir waits for other kinds":      {[]string{"a toy one g", "b heir made g"}, output("made"), "b made waiting for a (a toy goes through g)"},
		"an unknown kind":                    {[]string{"a rotate made g"}, all, `a done this coordinator does not support operations of kind "rotate"`},
		"an unknown phase":                   {[]string{"a toy three g"}, all, `a done this coordinator does not support phase "three"`},
	} {
		s, due := kinds(tc.announced).Next(stateWith(tc.open...), operation.Options{})
		if got := notify(s); got != tc.want || due != (tc.want != "") {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
	if _, due := kinds(all).Next(fleet.State{Operations: stateWith("a toy made g").Operations}, operation.Options{}); due {
		t.Error("without a spec there is a step")
	}
}

// TestRepairTakesOver checks that a kind with Repairs set takes over despite another running operation,
// which may be waiting for it.
func TestRepairTakesOver(t *testing.T) {
	for name, tc := range map[string]struct {
		open  []string
		waits string
	}{
		"alongside one that has begun":    {[]string{"a repairer one g", "b toy one g", "c repairer made g"}, ""},
		"not with nothing to take over":   {[]string{"a toy one g", "b toy one g", "c repairer made g"}, "a"},
		"nor for another group's sake":    {[]string{"a repairer one h", "b toy one g", "c repairer made g"}, "b"},
		"nor from one that has not begun": {[]string{"d repairer made g", "b toy one g", "c repairer made g"}, "b"},
		"its first step alone":            {[]string{"a repairer one g", "b toy one g", "c repairer one g"}, "b"},
		"not before an older one begins":  {[]string{"a repairer one g", "b toy made g", "c repairer made g"}, "b"},
		"not during a brief one":          {[]string{"a repairer one g", "b brief one g", "c repairer made g"}, "b"},
		"not from one that is paused":     {[]string{"a repairer one g paused", "c repairer made g"}, "a"},
		"no other heir":                   {[]string{"a heir one g", "b toy one g", "c heir made g"}, "b"},
	} {
		state, k := stateWith(tc.open...), kinds(output("made"))
		for s, due := k.Next(state, operation.Options{}); due && state.Operations["c"].Waits == ""; s, due = k.Next(state, operation.Options{}) {
			if state.Operations[s.Operations[0].ID] = s.Operations[0]; s.Operations[0].ID == "c" {
				break
			}
			if s.Operations[0].ID == "b" { // keep b in its initial phase
				b := stateWith(tc.open...).Operations["b"]
				b.Paused, b.Waits = "me", "paused by me"
				state.Operations["b"] = b
			}
		}
		c := state.Operations["c"]
		if tc.waits == "" && c.Phase != "one" || tc.waits != "" && !strings.HasPrefix(c.Waits, "waiting for "+tc.waits+" ") {
			t.Errorf("%s: it is %s, and %q", name, c.Phase, c.Waits)
		}
	}
}

// TestPatience checks that an operation expires only if it has not started and is not paused.
func TestPatience(t *testing.T) {
	k := toy(output("made", "one"))
	for name, tc := range map[string]struct {
		phase   fleet.OperationPhase
		timeout time.Duration
		known   func(string) time.Duration
		paused  string
		want    string
	}{
		"in time":                     {phase: "made", timeout: time.Minute, known: knownFor(time.Minute), want: "a one"},
		"too late":                    {phase: "made", timeout: time.Minute, known: knownFor(time.Minute + 1), want: "a done timed out after 1m0s in the queue; nothing was changed"},
		"too late, and paused":        {phase: "made", timeout: time.Minute, known: knownFor(time.Hour), paused: "me", want: "a made paused by me"},
		"it has begun":                {phase: "one", timeout: time.Minute, known: knownFor(time.Hour), want: "a two"},
		"paused, in an unknown phase": {phase: "three", paused: "me", want: `a done this coordinator does not support phase "three"`},
		"it has all the time":         {phase: "made", known: knownFor(time.Hour), want: "a one"},
		"age unknown":                 {phase: "made", timeout: time.Minute, want: "a one"},
	} {
		k.Patience = tc.timeout
		state := stateWith("a toy " + string(tc.phase) + " g")
		op := state.Operations["a"]
		op.Paused = tc.paused
		state.Operations["a"] = op
		s, _ := operation.Kinds{k}.Next(state, operation.Options{Known: tc.known})
		if got := notify(s); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// TestGatesAndLimits checks that Gate applies only before an operation starts, and Limit only
// afterwards.
func TestGatesAndLimits(t *testing.T) {
	for name, tc := range map[string]struct {
		phase, gate         string
		limit, within, took time.Duration
		want                string
	}{
		"an open gate":            {phase: "made", want: "a done late=false"},
		"a closed gate":           {phase: "made", gate: "closed", want: "a made closed"},
		"it has passed the gate":  {phase: "one", gate: "closed", want: "a done late=false"},
		"in time":                 {phase: "one", limit: time.Minute, took: time.Minute - 1, want: "a done late=false"},
		"late":                    {phase: "one", limit: time.Minute, took: time.Minute, want: "a done late=true"},
		"it was given more time":  {phase: "one", limit: time.Minute, within: 1, took: time.Minute, want: "a done late=false"},
		"no limit":                {phase: "one", took: time.Hour, want: "a done late=false"},
		"it waited for its begin": {phase: "made", limit: time.Minute, took: time.Hour, want: "a done late=false"},
	} {
		k := toy(nil)
		k.Limit, k.Gate = tc.limit, func(fleet.State, fleet.Operation) string { return tc.gate }
		k.Next = func(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
			return operation.Finish(state, op, false, fmt.Sprint("late=", o.Late))
		}
		state := stateWith("a toy " + tc.phase + " g")
		op := state.Operations["a"]
		op.Since, op.Within = now.Add(-tc.took), fleet.Duration(tc.within)
		state.Operations["a"] = op
		if s, _ := (operation.Kinds{k}).Next(state, operation.Options{}); notify(s) != tc.want {
			t.Errorf("%s: %q, want %q", name, notify(s), tc.want)
		}
	}
}

func knownFor(d time.Duration) func(string) time.Duration {
	return func(string) time.Duration { return d }
}

// TestOwn checks that an automatic operation waits for running operations of the same kind and
// group.
func TestOwn(t *testing.T) {
	k := toy(nil)
	due := true
	k.Own = func(state fleet.State, _ operation.Options) (operation.Step, bool) {
		return operation.Step{Operations: []fleet.Operation{operation.New("own", "coordinator", state.Now, "toy", []string{"g"})}}, due
	}
	for name, tc := range map[string]struct {
		open []string
		want string
	}{
		"nothing is open":              {nil, "own made"},
		"one has not begun":            {[]string{"a toy made g"}, "own made"},
		"one is under way":             {[]string{"a toy one g"}, ""},
		"one of another kind is":       {[]string{"a other one g"}, "own made"},
		"one is done":                  {[]string{"a toy done g"}, "own made"},
		"one is under way elsewhere":   {[]string{"a toy one h"}, "own made"},
		"one is under way, one is not": {[]string{"a toy made h", "b toy one g"}, ""},
	} {
		other := toy(nil)
		other.Name = "other"
		state := stateWith(tc.open...)
		for id, op := range state.Operations {
			op.Waits = "waiting for the crier" // already recorded
			state.Operations[id] = op
		}
		s, some := operation.Kinds{k, other}.Next(state, operation.Options{})
		if got := notify(s); got != tc.want || some != (tc.want != "") {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
	due = false
	if s, some := (operation.Kinds{k}).Next(stateWith(), operation.Options{}); some {
		t.Errorf("nothing is due, and the step is %+v", s)
	}
}

func TestList(t *testing.T) {
	state := stateWith("b toy done g", "a toy one g", "c toy made g")
	a := state.Operations["a"]
	a.Since = now.Add(time.Minute)
	state.Operations["a"] = a
	ids := func(l operation.List) (out string) {
		for _, e := range l.Operations {
			out += fmt.Sprintf("%s %s %s; ", e.ID, e.Phase, e.Since.Sub(now))
		}
		return out
	}
	k := kinds(nil)
	if got := ids(k.List("shop", state, false)); got != "a one 1m0s; c made 0s; " {
		t.Errorf("under way: %s", got)
	}
	if got := ids(k.List("shop", state, true)); got != "a one 1m0s; b done 0s; c made 0s; " {
		t.Errorf("all: %s", got)
	}
}

// carry applies steps until none is due, and returns the IDs of the operations that advanced, in
// order.
func carry(t *testing.T, state fleet.State, k operation.Kinds) string {
	t.Helper()
	var acted []string
	for range 50 {
		s, due := k.Next(state, operation.Options{})
		if !due {
			return strings.Join(acted, " ")
		}
		for _, op := range s.Operations {
			if op.Phase != state.Operations[op.ID].Phase {
				acted = append(acted, op.ID)
			}
			state.Operations[op.ID] = op
		}
	}
	t.Fatalf("it comes to no end: %v", acted)
	return ""
}

// TestOneAfterTheOther checks that operations on one group run serially. Operation c is on another
// group.
func TestOneAfterTheOther(t *testing.T) {
	state := stateWith("a toy made g", "b toy made g", "c toy made h", "d brief made g")
	if d := cmp.Diff("d d d a c a a b b b c c", carry(t, state, kinds(output("made", "one", "two")))); d != "" {
		t.Error(d)
	}
}

// TestPause checks that a paused operation does nothing, keeps its queue position and resumes in
// the same phase.
func TestPause(t *testing.T) {
	state, k := stateWith("a toy one g", "b toy made g"), kinds(output("made", "one", "two"))
	paused, err := k.Pause(state.Operations["a"], "me")
	errtest.Must(t, err)
	state.Operations["a"] = paused
	if acted := carry(t, state, k); acted != "" {
		t.Errorf("%s acted while it was paused", acted)
	}
	if a, b := state.Operations["a"].Waits, state.Operations["b"].Waits; a != "paused by me" || b != "waiting for a (a toy goes through g), which is paused: redfleet operations resume a" {
		t.Errorf("they say %q and %q", a, b)
	}
	if _, err := k.Pause(state.Operations["a"], "you"); err == nil || !strings.Contains(err.Error(), "already paused by me") {
		t.Errorf("paused twice: %v", err)
	}
	if state.Operations["a"], err = operation.Resume(state.Operations["a"]); err != nil {
		t.Fatal(err)
	}
	if acted := carry(t, state, k); acted != "a a b b b" {
		t.Errorf("after it was resumed acted %s", acted)
	}
	for line, want := range map[string]string{"a brief one g": "has already started and will finish shortly", "a brief made g": ""} {
		if _, err := k.Pause(stateWith(line).Operations["a"], "me"); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
	if _, err := operation.Resume(stateWith("a toy one g").Operations["a"]); err == nil {
		t.Error("one that is not paused was resumed")
	}
	soon := stateWith("a brief one g").Operations["a"]
	soon.Paused = "me"
	if _, err := k.Pause(soon, "you"); err == nil || !strings.Contains(err.Error(), "already paused") {
		t.Errorf("of one that was paused before it began: %v", err)
	}
	done := state.Operations["a"]
	done.Paused = "me"
	if _, err := k.Pause(done, "me"); err == nil || !strings.Contains(err.Error(), "has already finished") {
		t.Errorf("of one that was paused and is done: %v", err)
	}
	for _, f := range []func(fleet.Operation) (fleet.Operation, error){operation.Resume, func(op fleet.Operation) (fleet.Operation, error) { return k.Pause(op, "me") }} {
		if _, err := f(state.Operations["a"]); err == nil || !strings.Contains(err.Error(), "a has already finished: done") {
			t.Errorf("of one that is done: %v", err)
		}
	}
}

// TestAbort checks that Abort is refused once the operation or a group record shows a change.
func TestAbort(t *testing.T) {
	members := func(state fleet.State) { state.Groups["g"] = fleet.Group{Members: &fleet.Membership{Request: "a"}} }
	settings := func(state fleet.State) { state.Groups["g"] = fleet.Group{Settings: &fleet.Settings{Request: "a"}} }
	others := func(state fleet.State) {
		state.Groups["g"] = fleet.Group{Members: &fleet.Membership{Request: "b"}, Settings: &fleet.Settings{Request: "b"}}
	}
	paused := func(also func(fleet.State)) func(fleet.State) {
		return func(state fleet.State) {
			op := state.Operations["a"]
			op.Paused = "me"
			state.Operations["a"] = op
			if also != nil {
				also(state)
			}
		}
	}
	for name, tc := range map[string]struct {
		open string
		edit func(fleet.State)
		want string
	}{
		"it is paused":                  {"a toy made g", paused(nil), ""},
		"it is paused, and has begun":   {"a toy one g", paused(nil), "redfleet operations resume a"},
		"it is paused after the first":  {"a brief made g", paused(settings), "redfleet operations resume a"},
		"it is done, and was paused":    {"a toy done g", paused(members), "a has already finished"},
		"an unknown one that has begun": {"a rotate one g", nil, "has already started"},
		"it has not begun":              {"a toy made g", others, ""},
		"it has begun":                  {"a toy one g", nil, "has already started"},
		"the first members are changed": {"a toy made g", members, "has already started"},
		"the first settings are":        {"a toy made g", settings, "has already started"},
		"it is done":                    {"a toy done g", nil, "a has already finished"},
		"another one rests upon it": {"a toy made g", func(state fleet.State) {
			state.Operations["b"] = operation.New("b", "me", now, "toy", []string{"f", "g"})
		},
			"b (a toy goes through f, g) was requested later; abort that first"},
		"another one was there before":      {"a toy made g", func(state fleet.State) { state.Operations["B"] = operation.New("B", "me", now, "toy", []string{"g"}) }, ""},
		"another one is about others":       {"a toy made g", func(state fleet.State) { state.Operations["b"] = operation.New("b", "me", now, "toy", []string{"f"}) }, ""},
		"it cannot be taken back":           {"a brief made g", nil, "cannot be aborted"},
		"nor can it now":                    {"a brief one g", nil, "has already started and will finish shortly"},
		"it is done, and changed the group": {"a toy done g", members, "a has already finished"},
		"an unknown one that is done":       {"a rotate done g", nil, "a has already finished"},
		"unknown kind":                      {"a rotate made g", nil, "cannot be aborted"},
	} {
		state := stateWith(tc.open)
		if tc.edit != nil {
			tc.edit(state)
		}
		state.Spec.Spec.Fleet.Name = "shop"
		op, spec, err := kinds(nil).Abort(state, state.Operations["a"], "me")
		if spec.Spec.Fleet.Name != "shop" {
			t.Errorf("%s: the spec is %+v", name, spec)
		}
		if tc.want == "" {
			if err != nil || op.Phase != fleet.OperationDone || !op.Refused || op.Outcome != "me aborted it before anything was changed" {
				t.Errorf("%s: %+v, %v", name, op, err)
			}
		} else if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}

// TestTakenBack checks that Abort reverts only the operation's groups in the spec.
func TestTakenBack(t *testing.T) {
	group := func(name string, port int) fleet.GroupSpec { return fleet.GroupSpec{Name: name, Port: port} }
	was := fleet.Spec{Groups: []fleet.GroupSpec{group("f", 1), group("g", 2), group("h", 3)}}
	state := stateWith("a brief made g h")
	now := fleet.SpecRecord{Spec: was}
	op := operation.Upon(now, now, state.Operations["a"])
	state.Spec.Spec = fleet.Spec{Groups: []fleet.GroupSpec{group("f", 7), group("g", 8)}} // h is removed, f was changed since
	_, spec, err := kinds(nil).Abort(state, op, "me")
	if d := cmp.Diff([]fleet.GroupSpec{group("f", 7), group("g", 2), group("h", 3)}, spec.Spec.Groups); d != "" || err != nil {
		t.Errorf("%v: %s", err, d)
	}
	_, spec, _ = kinds(nil).Abort(state, operation.Upon(now, now, stateWith("a brief made f").Operations["a"]), "me")
	if d := cmp.Diff([]fleet.GroupSpec{group("f", 1), group("g", 8)}, spec.Spec.Groups); d != "" {
		t.Error(d)
	}
	if state.Spec.Spec.Groups[1].Port != 8 || len(was.Groups) != 3 {
		t.Error("the specs that were read were changed")
	}
}

// TestTakenBackAlongsideOthers checks that Abort keeps later changes, and is refused if a restored
// group would conflict with a newly elected one.
func TestTakenBackAlongsideOthers(t *testing.T) {
	group := func(name, memory string, nodes ...string) fleet.GroupSpec {
		return fleet.GroupSpec{Name: name, Nodes: nodes, Config: fleet.Directives{"maxmemory": {memory}}}
	}
	record := func(groups ...fleet.GroupSpec) fleet.SpecRecord {
		return fleet.SpecRecord{Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: groups}.WithDefaults()}
	}
	was := record(group("main", "1gb", "n1", "n2", "n3"))
	for name, tc := range map[string]struct {
		kind             fleet.OperationKind
		next, now, after fleet.SpecRecord
		elected, refused string
	}{
		"a node leaves, and settings were changed": {kind: fleet.OperationReplace,
			now: record(group("main", "2gb", "n1", "n2")), after: record(group("main", "2gb", "n1", "n2", "n3"))},
		"settings change, and a node left": {kind: fleet.OperationSettings,
			now: record(group("main", "2gb", "n1", "n2", "n4")), after: record(group("main", "1gb", "n1", "n2", "n4"))},
		"a node leaves, and the group was removed": {kind: fleet.OperationReplace, now: record(), after: record()},
		"a group is corrected, and another one was added": {kind: fleet.OperationRemake, next: record(group("main", "2gb", "n1"), group("b", "1gb", "n4")),
			now: record(group("main", "2gb", "n1"), group("b", "1gb", "n4")), after: record(was.Spec.Groups[0], group("b", "1gb", "n4"))},
		"a group is renamed": {kind: fleet.OperationRemake, next: record(group("orders", "1gb", "n1", "n2", "n3")),
			now: record(group("orders", "1gb", "n1", "n2", "n3")), after: was},
		"a group is renamed, and the other one is elected": {kind: fleet.OperationRemake, next: record(group("orders", "1gb", "n1", "n2", "n3")),
			now: record(group("orders", "1gb", "n1", "n2", "n3")), after: record(group("orders", "1gb", "n1", "n2", "n3")), elected: "orders", refused: "previous spec conflicts"},
	} {
		state := stateWith()
		state.Spec = &tc.now
		state.Groups[tc.elected] = fleet.Group{}
		op := operation.Upon(was, tc.next, operation.New("a", "me", now, tc.kind, []string{"main"}))
		_, got, err := all.All().Abort(state, op, "me")
		if (err == nil) != (tc.refused == "") || err != nil && !strings.Contains(err.Error(), tc.refused) {
			t.Errorf("%s: %v", name, err)
		}
		if d := cmp.Diff(tc.after.Spec.Groups, got.Spec.Groups, cmpopts.EquateEmpty()); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

// TestMarksTakenBack checks that aborting a remake also reverts the password and initial master,
// but aborting a settings change does not.
func TestMarksTakenBack(t *testing.T) {
	record := func(password, master string) fleet.SpecRecord {
		return fleet.SpecRecord{Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1", "n2", "n3"}}}}.WithDefaults(),
			Passwords: map[string]string{"main": password, "other": password}, InitialMaster: map[string]string{"main": master}}
	}
	was, now := record("old", "n1"), record("new", "n2")
	for kind, want := range map[fleet.OperationKind]string{fleet.OperationRemake: "old n1", fleet.OperationSettings: "new n2"} {
		state := stateWith()
		state.Spec = &now
		_, got, err := all.All().Abort(state, operation.Upon(was, now, operation.New("a", "me", time.Now(), kind, []string{"main"})), "me")
		if found := got.Passwords["main"] + " " + got.InitialMaster["main"]; err != nil || found != want || got.Passwords["other"] != "new" {
			t.Errorf("%s: %s, want %s; %v", kind, found, want, err)
		}
	}
}

func TestDescribeProgress(t *testing.T) {
	for want, op := range map[string]fleet.Operation{
		"a toy goes through g: one":                    {Kind: "toy", Phase: "one"},
		"a toy goes through g: running":                {Kind: "toy", Phase: fleet.OperationRunning},
		"a toy goes through g: validating":             {Kind: "toy", Phase: fleet.OperationValidating},
		"a toy goes through g: applying":               {Kind: "toy", Phase: fleet.OperationApplying},
		"a toy goes through g: removing":               {Kind: "toy", Phase: fleet.OperationRemoving},
		"a toy goes through g: one; for rain":          {Kind: "toy", Phase: "one", Waits: "for rain"},
		"a toy goes through g: done; it rained":        {Kind: "toy", Phase: fleet.OperationDone, Outcome: "it rained"},
		"rotate: pending; waiting for a newer release": {Kind: "rotate", Phase: fleet.OperationPending, Waits: "waiting for a newer release"},
	} {
		op.Groups = []string{"g"}
		if got := kinds(nil).DescribeProgress(op); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
