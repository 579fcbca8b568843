package sim

import (
	"flag"
	"os"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

var (
	seedFlag     = flag.Uint64("sim.seed", 0, "run this one seed and print all that happens")
	seedsFlag    = flag.Int("sim.seeds", 0, "run that many seeds")
	firstFlag    = flag.Uint64("sim.first", 1, "begin with this seed")
	everyFlag    = flag.Uint64("sim.every", 1, "and from there every such")
	repeatFlag   = flag.Int("sim.repeat", 0, "run that many of the seeds twice and compare")
	withFlag     = flag.String("sim.with", "", "only the seeds whose schedules have a fault whose name begins so; only the cells that match")
	dirFlag      = flag.String("sim.dir", "", "create the run directories here")
	noShrinkFlag = flag.Bool("sim.no-shrink", false, "do not shrink what fails")
	topologyFlag = flag.String("sim.topology", "", "cluster: the seeds are those of a cluster; proxies: those of NewProxySchedule; store: those of NewStoreSchedule; synchronous: those of NewSynchronousSchedule; overlap: the cells of the overlap table")
	fileFlag     = flag.String("sim.schedule", "", "run the schedule in this file and print all that happens")
)

// scheduleOf returns a seed's schedule for -sim.topology.
func scheduleOf(seed uint64) Schedule {
	switch *topologyFlag {
	case "cluster":
		return NewClusterSchedule(seed)
	case "overlap":
		return NewOverlapSchedule(seed)
	case InSynchronous:
		return NewSynchronousSchedule(seed)
	case InStore:
		return NewStoreSchedule(seed)
	case "proxies":
		return NewProxySchedule(seed)
	}
	return NewSchedule(seed)
}

// run runs one schedule in a new synctest bubble.
func run(t *testing.T, s Schedule, keepTrace bool) Result {
	t.Helper()
	root := *dirFlag
	if root == "" {
		root = TempRoot()
	}
	dir, err := os.MkdirTemp(root, "redfleet-sim-")
	errtest.Must(t, err)
	defer os.RemoveAll(dir)
	// It takes two collections to empty a sync.Pool. go-redis pools timers, and using one of an earlier bubble is fatal.
	runtime.GC()
	runtime.GC()
	var out Result
	synctest.Test(t, func(t *testing.T) {
		if out, err = Run(s, dir, keepTrace); err != nil {
			t.Error(err)
		}
	})
	return out
}

const (
	// timings is how many runs a schedule gets to reach its situation. If one in three does, all of them miss it less
	// than once in 100,000 times.
	timings = 30
	// timingStep spreads those runs over one tick of a server.
	timingStep = 3 * time.Millisecond
)

// reach replays a schedule until a run reaches the situation that it is meant to test. Latencies and save times depend on
// the exact time, so any new query of the product decides the races of a run again. Each further run does the same, by
// applying the spec slightly earlier. No run may violate a promise.
func reach(t *testing.T, s Schedule, reached func(Result) bool) {
	t.Helper()
	apply := &s.Events[slices.IndexFunc(s.Events, func(e Event) bool { return e.Kind == Apply })]
	for range timings {
		r := run(t, s, true)
		if len(r.Violations) > 0 {
			t.Fatalf("violations: %q\n%s", r.Violations, s)
		}
		if reached(r) {
			return
		}
		t.Logf("the situation is not reached with the spec applied at %v", apply.At)
		apply.At -= timingStep
	}
	t.Errorf("none of %d runs reaches the situation", timings)
}

// TestOne runs one seed or one schedule and prints what happened.
func TestOne(t *testing.T) {
	s := scheduleOf(*seedFlag)
	switch {
	case *fileFlag != "":
		text, err := os.ReadFile(*fileFlag)
		errtest.Must(t, err)
		if s, err = ParseSchedule(string(text)); err != nil {
			t.Fatal(err)
		}
	case *seedFlag == 0:
		s = scheduleOf(1)
	}
	r := run(t, s, true)
	for _, line := range r.Trace {
		t.Log(line)
	}
	t.Logf("\n%s\n%s", s, r.Coverage)
	if c := r.Cell; c != nil {
		t.Logf("%s: %s, lost=%d: %s", c, c.Result, c.Lost, c.Reason)
	}
	t.Logf("steps=%d virtual=%v hash=%x violations=%q", r.Steps, r.Virtual, r.Hash, r.Violations)
	if len(r.Violations) > 0 || r.Cell.Failed() {
		t.Fail()
	}
}
