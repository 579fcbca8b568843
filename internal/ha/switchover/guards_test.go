package switchover

import (
	"strings"
	"testing"
)

// TestWhichReasonIsReported checks that the underlying cause of two is reported, and that replicas may
// catch up at the last moment.
func TestWhichReasonIsReported(t *testing.T) {
	t.Parallel()
	late := func(f *Facts) { f.Late, f.Since = true, CatchUp(downAfter) }
	for name, tt := range map[string]struct {
		edit    func(p *Params, f *Facts)
		want    Action
		message string
	}{
		"in sync at the last moment": {func(_ *Params, f *Facts) { f.Since = CatchUp(downAfter) }, RequestFailover, "offset 1000"},
		"the first sentinel is asked": {func(p *Params, f *Facts) {
			p.Ask = at(1)
			f.Sentinels[2].Error = "timeout"
		}, RequestFailover, "offset 1000"},
		"cancelled, and no longer master":           {func(_ *Params, f *Facts) { f.Stop, f.Servers[0].ReplID = true, "new" }, Abort, "was cancelled"},
		"no master any more, and held up":           {func(_ *Params, f *Facts) { late(f); f.Servers[0].ReplID = "new" }, Abort, "no longer the master"},
		"held up, and the pause is over":            {func(_ *Params, f *Facts) { late(f); f.Left = 0 }, Abort, "stalled"},
		"no master any more, and the pause is over": {func(_ *Params, f *Facts) { f.Servers[0].ReplID, f.Left = "new", 0 }, Abort, "no longer the master"},
		"the pause is over, and TILT":               {func(_ *Params, f *Facts) { f.Left, f.Sentinels[1].Tilt = 0, true }, Abort, "the write pause"},
		"the master and the sentinel are silent": {func(_ *Params, f *Facts) {
			f.Servers[0].Error, f.Sentinels[1].Error = "timeout", "timeout"
		}, Wait, "the master on n1 is not responding"},
		"a silent replica has no priority": {func(_ *Params, f *Facts) {
			f.Servers[2] = Server{Node: "n3", Addr: at(3).Addr, Error: "timeout"}
		}, Wait, "the replica on n3 is not responding"},
		"a replica that skipped writes cannot be promoted": {func(_ *Params, f *Facts) {
			f.Servers[2].Skipped, f.Servers[2].Priority, f.Sentinels[1].Entries[1].Promotable = true, 0, false
		}, RequestFailover, "offset 1000"},
		"a replica that skipped writes also lags": {func(_ *Params, f *Facts) {
			f.Servers[2].Skipped, f.Servers[2].Offset = true, offset-1
		}, Wait, "n3 has skipped writes"},
	} {
		p, f := params(), inSync()
		tt.edit(&p, &f)
		if got := Next(p, f); got.Do != tt.want || !strings.Contains(got.Why, tt.message) {
			t.Errorf("%s: %+v, want %s and %q", name, got, tt.want, tt.message)
		}
	}
}
