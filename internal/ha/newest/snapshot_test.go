package newest

import "testing"

// withoutAgent returns the files of a copy whose AOF grew by 100 bytes after the last sample, which was at offset 1320.
// Its server then saved a snapshot at offset 9000.
func withoutAgent() Files {
	return Files{Data: true, AOF: aof(900), Logged: 75, Tail: "abcdef", ReplID: "new", Offset: 9000, Saved: 80, SavedLast: true}
}

func TestFinalSnapshot(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Files)
		want   int64
	}{
		"saved after the last write": {func(*Files) {}, 9000},
		"saved after a rewrite":      {func(f *Files) { f.AOF.Seq++ }, 9000},
		"the AOF may have more":      {func(f *Files) { f.SavedLast = false }, 1420},
		"of another history":         {func(f *Files) { f.ReplID = "other" }, 1420},
		"before the end of the AOF":  {func(f *Files) { f.Offset = 1419 }, 1420},
		"the agent kept up":          {func(f *Files) { f.Saved = 72 }, 1420},
		"a sample is exact":          {func(f *Files) { f.AOF = aof(800) }, 1320},
	} {
		files := withoutAgent()
		tc.change(&files)
		a := AtRest(recorded(), Memory{}, Stopped{Files: files})
		if a.Written != tc.want || a.FromSnapshot != (tc.want == 9000) || a.Inexact != (tc.want == 1420) {
			t.Errorf("%s: got %+v, want the offset %d", name, a, tc.want)
		}
	}
}

func TestAOFMadeFromASnapshotIsExactUntilItGrows(t *testing.T) {
	for appended, want := range map[int64]bool{0: false, 1: true} {
		files := Files{Data: true, AOF: AOF{Created: 80, Seq: 3, Size: 99}, ReplID: "new", Offset: 9000, Saved: 80, Appended: appended}
		if a := AtRest(recorded(), Memory{}, Stopped{Files: files}); a.Written != 9000+appended || a.Inexact != want {
			t.Errorf("with %d bytes appended: got %+v", appended, a.Position)
		}
	}
}

func TestSnapshotAgainstALowerBound(t *testing.T) {
	for name, tc := range map[string]struct {
		other Growth
		wins  bool
	}{
		"fewer writes since the same sample":   {Growth{1320, 99}, false},
		"the same writes":                      {Growth{1320, 100}, false},
		"more writes":                          {Growth{1320, 101}, true},
		"more writes since an earlier sample":  {Growth{1000, 421}, true},
		"perhaps the same since that sample":   {Growth{1000, 420}, false},
		"more writes since a later sample":     {Growth{5000, 101}, true},
		"a later sample, but only by messages": {Growth{5000, 20}, false},
	} {
		other := Answer{Node: "n1", Data: true, Position: inexact(at(3, "new", tc.other.From+tc.other.Bytes))}
		other.Growth = tc.other
		saved := AtRest(recorded(), Memory{}, Stopped{Node: "n2", Files: withoutAgent()})
		c := Case{Answers: []Answer{other, saved}}
		if n1, n2 := c.Decide("n1").Outcome, c.Decide("n2").Outcome; (n1 == Leads) != tc.wins || (n2 == Leads) == tc.wins {
			t.Errorf("%s: the lower bound %s, and the snapshot %s", name, n1, n2)
		}
	}
}
