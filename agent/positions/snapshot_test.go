package positions

import (
	"encoding/json"
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/kept"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// stoppedWithoutAgent returns a replica that logged 100 bytes after its last sample, and was then stopped as planned.
func stoppedWithoutAgent(t *testing.T) (*Local, converge.Instance) {
	sampled := newest.Position{ReplID: "id", Offset: 1000, Written: 1000}
	l := &Local{goal: &fleet.InstanceGoal{}, node: "n1", dir: t.TempDir(), record: newest.PositionRecord{
		History: []newest.Span{{Term: newest.Term{Count: 2}, ReplID: "id"}},
		Samples: []newest.Sample{{Position: sampled, AOF: newest.AOF{Created: 5, Seq: 2, Size: 500}}}, Taken: 10,
	}}
	var in converge.Instance
	in.Disk.Files = newest.Files{Data: true, AOF: newest.AOF{Created: 5, Seq: 2, Size: 600}, Logged: 60, ReplID: "id",
		Offset: 9000, Saved: 60}
	in.Memory.Final = converge.FinalState{ReplID: "id", Offset: 9000, AOFSize: 600, AOFCreated: 5}
	return l, in
}

func TestPlannedStopGivesAnExactPosition(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Local, *converge.Instance)
		want   int64
	}{
		"as recorded":            {func(*Local, *converge.Instance) {}, 9000},
		"the stop was abandoned": {func(_ *Local, in *converge.Instance) { in.Disk.Files.AOF.Size++ }, 1101},
		"a synchronous group":    {func(l *Local, _ *converge.Instance) { l.goal.Synchronous = 1 }, 1100},
	} {
		l, in := stoppedWithoutAgent(t)
		tc.change(l, &in)
		if a := l.AtRest(in); a.Written != tc.want {
			t.Errorf("%s: got %+v, want the offset %d", name, a.Position, tc.want)
		}
	}
}

func TestStartFromTheSnapshotKeepsThePosition(t *testing.T) {
	l, in := stoppedWithoutAgent(t)
	before := l.AtRest(in).Position
	if before.Growth == (newest.Growth{}) {
		t.Fatalf("the position %+v lacks the growth of the AOF", before)
	}
	note, _ := json.Marshal(before)
	errtest.Must(t, kept.Hold(l.dir, note))
	in.Memory.Final, in.Disk.Files.AOF = converge.FinalState{}, newest.AOF{Created: 60, Seq: 3, Size: 300}
	if after := l.AtRest(in).Position; after != before {
		t.Errorf("the position was %+v, and is %+v", before, after)
	}
}
