package rollout_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/rollout"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func ms(n time.Duration) fleet.Duration { return fleet.Duration(n * time.Millisecond) }

// measures edits the measurements of group main's server on node.
func (f *fixture) measures(node string, edit func(*fleet.Measurements)) {
	f.edit = func(at string, r *fleet.InstanceReport) {
		if at == "main "+node && r.Redis.Measurements != nil {
			edit(r.Redis.Measurements)
		}
	}
}

func (f *fixture) skip(id string, gates ...fleet.Gate) {
	f.t.Helper()
	op, err := rollout.Resume(f.W.Operations[id], gates)
	errtest.Must(f.t, err)
	f.W.Operations[id] = op
}

func (f *fixture) measured() (n int) {
	f.OnEachGoal(func(g *fleet.InstanceGoal) {
		if g.Measure {
			n++
		}
	})
	return n
}

// TestGatesBefore checks that each gate, on the server or its master, blocks the first restart with
// a reason and can be skipped.
func TestGatesBefore(t *testing.T) {
	for name, tc := range map[string]struct {
		gate fleet.Gate
		edit func(*fleet.Measurements)
		why  string
	}{
		"a save":      {fleet.GateSave, func(m *fleet.Measurements) { m.Saving = true }, "is saving a snapshot or rewriting its append-only file"},
		"a full disk": {fleet.GateDisk, func(m *fleet.Measurements) { m.FreeDisk-- }, "has 400 MiB of free disk space, but needs 400 MiB for a copy of its data"},
		"no memory":   {fleet.GateMemory, func(m *fleet.Measurements) { m.FreeMemory-- }, "has 100 MiB of free memory, but needs 100 MiB for a fork"},
		"a slow disk": {fleet.GateFsync, func(m *fleet.Measurements) { m.Fsync = ms(1024) }, "has an fsync latency of up to 1.024s; the limit is 512ms"},
		"unknown":     {fleet.GateMemory, func(m *fleet.Measurements) { m.Unknown = map[fleet.Gate]string{fleet.GateMemory: "no /proc"} }, "cannot be measured (no /proc)"},
	} {
		for _, node := range []string{"n1", "n2"} {
			t.Run(name+" on "+node, func(t *testing.T) {
				f := newFixture(t)
				f.measures(node, tc.edit)
				id := f.ask(threads("2"), nil)
				f.wait(10 * time.Second)
				why := "the " + string(tc.gate) + " gate is closed: the server on " + node + " " + tc.why
				f.reports(id, "main: "+why)
				f.halts(id, "timed out after 1m: "+why)
				f.started()
				f.skip(id, tc.gate)
				f.phase(id, fleet.OperationDone)
			})
		}
	}
}

// TestMemoryGateUnderALimit checks that a server within three quarters of its limit passes unless the rest is taken.
func TestMemoryGateUnderALimit(t *testing.T) {
	for name, tc := range map[string]struct {
		limit, used, free int64 // in MiB
		why               string
	}{
		"a full cache":             {256, 192, 30, ""},
		"a small one":              {128, 96, 6, ""},
		"a fragmented one":         {4096, 3072, 400, ""},
		"the reserve is taken":     {256, 192, 11, "has 11 MiB of free memory, but needs 12 MiB"},
		"above three quarters":     {256, 208, 30, "has 30 MiB of free memory, but needs 52 MiB"},
		"one of several on a host": {4096, 1024, 200, "has 200 MiB of free memory, but needs 256 MiB"},
		"the size is unknown":      {0, 192, 30, "has 30 MiB of free memory, but needs 48 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			master := f.W.Reports["n1"]
			master.Report.Memory = tc.limit << 20
			f.W.Reports["n1"] = master
			f.measures("n1", func(m *fleet.Measurements) { m.Used, m.FreeMemory, m.FreeDisk = tc.used<<20, tc.free<<20, tc.used<<20 })
			if id := f.ask(threads("2"), nil); tc.why == "" {
				f.phase(id, fleet.OperationDone)
			} else {
				f.halts(id, "the memory gate is closed: the server on n1 "+tc.why)
			}
		})
	}
}

// TestAMasterIsNotMovedBeforeItMayRestart also checks that a replica closes no gate before its
// turn.
func TestAMasterIsNotMovedBeforeItMayRestart(t *testing.T) {
	f := newFixture(t)
	f.measures("n3", func(m *fleet.Measurements) { m.Saving = true })
	id := f.ask(threads("2"), nil)
	f.phase(id, fleet.OperationWaves)
	f.edit = nil
	f.until("both replicas", func() bool { return len(f.starts) == 2 })
	f.measures("n1", func(m *fleet.Measurements) { m.FreeDisk = 0 })
	if f.halts(id, "the disk gate is closed: the server on n1"); len(f.moves) > 0 {
		t.Errorf("moved from %q", f.moves)
	}
}

// TestNothingIsMeasured checks that missing measurements block a rollout until all gates are
// skipped.
func TestNothingIsMeasured(t *testing.T) {
	f := newFixture(t)
	f.edit = func(_ string, r *fleet.InstanceReport) { r.Redis.Measurements = nil }
	id := f.ask(threads("2"), nil)
	for _, gate := range fleet.Gates() {
		if gate == fleet.GateCopies { // it needs no measurements
			continue
		}
		f.wait(5 * time.Second)
		f.reports(id, "main: the server on n2 has not been measured yet")
		f.skip(id, gate)
	}
	f.phase(id, fleet.OperationDone)
}

// TestGatesAfter checks how measurements after the first restart are compared with the baseline.
func TestGatesAfter(t *testing.T) {
	for name, tc := range map[string]struct {
		node          string
		before, after fleet.Performance
		why           string
	}{
		"noise":            {"n2", fleet.Performance{}, fleet.Performance{Errors: 1, Latency: ms(16), Fsync: ms(64)}, ""},
		"as bad as before": {"n2", fleet.Performance{Errors: 10, Latency: ms(32), Fsync: ms(512)}, fleet.Performance{Errors: 21, Latency: ms(128), Fsync: ms(2048)}, ""},
		"a slow disk": {"n2", fleet.Performance{}, fleet.Performance{Fsync: ms(128)},
			"fsync gate is closed: the server on n2 has an fsync latency of up to 128ms, compared with 16ms before"},
		"errors": {"n2", fleet.Performance{Errors: 10}, fleet.Performance{Errors: 22},
			"errors gate is closed: the server on n2 has an error rate of 22%, compared with 10% before"},
		"latency": {"n2", fleet.Performance{}, fleet.Performance{Latency: ms(32)},
			"latency gate is closed: the server on n2 has a response time of up to 32ms, compared with 4ms before"},
		"the master's errors":  {"n1", fleet.Performance{}, fleet.Performance{Errors: 2}, "errors gate is closed: the server on n1"},
		"the master's latency": {"n1", fleet.Performance{Latency: ms(8)}, fleet.Performance{Latency: ms(64)}, "latency gate is closed: the server on n1"},
		"the master as before": {"n1", fleet.Performance{Errors: 30}, fleet.Performance{Errors: 30, Fsync: ms(256)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.measures(tc.node, func(m *fleet.Measurements) { m.Performance = tc.before })
			id := f.ask(threads("2"), nil)
			f.until("the first start", func() bool { return len(f.starts) > 0 })
			f.measures(tc.node, func(m *fleet.Measurements) { m.Performance = tc.after })
			if tc.why == "" {
				f.phase(id, fleet.OperationWaves)
				return
			}
			f.halts(id, "main: timed out after 1m: the "+tc.why)
			f.started("main n2")
		})
	}
}

// TestTheNewMasterIsHeldToTheOldOne checks that the old master's baseline applies to the new
// master, whose clients see the new settings first.
func TestTheNewMasterIsHeldToTheOldOne(t *testing.T) {
	f := newFixture(t)
	f.edit = func(at string, r *fleet.InstanceReport) {
		if at == "main n2" && r.Redis.Role == fleet.RoleMaster && r.Redis.Measurements != nil {
			r.Redis.Measurements.Errors = 40
		}
	}
	f.halts(f.ask(threads("2"), nil), "the server on n2 has an error rate of 40%, compared with 0% before")
}

// TestRegressionInTheSoak checks that a brief regression is tolerated, but the soak cannot end during
// it.
func TestRegressionInTheSoak(t *testing.T) {
	slow := func(m *fleet.Measurements) { m.Fsync = ms(256) }
	soaking := func(t *testing.T) (*fixture, string) {
		f := newFixture(t)
		id := f.ask(threads("2"), nil)
		f.phase(id, fleet.OperationSoak)
		return f, id
	}
	t.Run("it passes", func(t *testing.T) {
		f, id := soaking(t)
		for range 2 {
			f.edit = nil
			f.wait(2 * time.Second)
			f.measures("n2", slow)
			f.wait(14 * time.Second)
		}
		if op := f.W.Operations[id]; op.Phase != fleet.OperationSoak || op.Halted || !strings.HasPrefix(op.Waits, "main: the fsync gate is closed") {
			t.Errorf("%+v", op)
		}
		f.edit = nil
		f.phase(id, fleet.OperationDone)
	})
	t.Run("it lasts, also after a resume", func(t *testing.T) {
		f, id := soaking(t)
		f.measures("n2", slow)
		f.pass()
		for range 2 {
			if took := f.halts(id, "main: the fsync gate is closed: the server on n2"); took != 16*time.Second {
				t.Errorf("it took %s", took)
			}
			f.wait(deadline)
			f.resume(id)
		}
		f.started("main n2")
		f.skip(id, fleet.GateFsync)
		f.phase(id, fleet.OperationDone)
	})
	t.Run("a save may take until the deadline", func(t *testing.T) {
		f, id := soaking(t)
		f.measures("n2", func(m *fleet.Measurements) { m.Saving = true; slow(m) })
		if took := f.halts(id, "the save gate is closed"); took != soak+deadline {
			t.Errorf("it took %s", took)
		}
	})
	t.Run("the master is offline", func(t *testing.T) {
		f, id := soaking(t)
		f.Dead["n1"] = true
		f.halts(id, "main: the group has no known master")
	})
}

// TestGoingBackPastAGate checks that a rollback bypasses a gate only on servers with the new
// settings, which may have closed it.
func TestGoingBackPastAGate(t *testing.T) {
	f := newFixture(t)
	id := f.ask(threads("2"), nil)
	f.phase(id, fleet.OperationSoak)
	f.measures("n2", func(m *fleet.Measurements) { m.Fsync, m.FreeMemory = ms(4096), 0 })
	f.halts(id, "fsync")
	f.phase(f.ask(nil, nil), fleet.OperationDone)
	f.started("main n2", "main n2")
	f.halts(f.ask(threads("2"), nil), "the memory gate is closed")
}

func TestOnlyWhatIsAtWorkIsMeasured(t *testing.T) {
	f := newFixture(t, "b")
	id := f.ask(threads("2"), nil)
	seen := []int{f.measured()}
	for _, edit := range []func(*fleet.Operation){
		func(*fleet.Operation) {}, func(op *fleet.Operation) { op.Paused = "me" }, func(op *fleet.Operation) { op.Paused, op.Halted = "", true },
	} {
		op := f.W.Operations[id]
		edit(&op)
		f.W.Operations[id] = op
		f.pass()
		seen = append(seen, f.measured())
	}
	f.resume(id)
	f.phase(id, fleet.OperationDone)
	if seen = append(seen, f.measured()); !slices.Equal(seen, []int{0, 3, 3, 0, 0}) {
		t.Errorf("so many servers were measured: %v", seen)
	}
}

// TestALongPause checks that a long pause fails no gate.
func TestALongPause(t *testing.T) {
	f := newFixture(t)
	id := f.ask(threads("2"), nil)
	f.phase(id, fleet.OperationSoak)
	f.pause(id)
	f.wait(soak + deadline)
	f.resume(id)
	f.phase(id, fleet.OperationDone)
}

func TestResume(t *testing.T) {
	disk := []fleet.Gate{fleet.GateDisk}
	for name, tc := range map[string]struct {
		op   fleet.Operation
		skip []fleet.Gate
		err  string
	}{
		"it runs":            {fleet.Operation{Kind: fleet.OperationRollout}, nil, "is not paused"},
		"it runs, with skip": {fleet.Operation{Kind: fleet.OperationRollout, Rollout: fleet.Rollout{SkipGates: disk}}, disk, ""},
		"it is paused":       {fleet.Operation{Kind: fleet.OperationRollout, Paused: "me"}, disk, ""},
		"it is done":         {fleet.Operation{Kind: fleet.OperationReplace, Phase: fleet.OperationDone}, disk, "has already finished"},
		"another kind":       {fleet.Operation{Kind: fleet.OperationReplace, Paused: "me"}, disk, "is not a rollout"},
	} {
		op, err := rollout.Resume(tc.op, tc.skip)
		if tc.err != "" && (err == nil || !strings.Contains(err.Error(), tc.err)) || tc.err == "" && (err != nil || op.Paused != "" || !slices.Equal(op.Rollout.SkipGates, disk)) {
			t.Errorf("%s: %+v, %v", name, op, err)
		}
	}
}
