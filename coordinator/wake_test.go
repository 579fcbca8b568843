package coordinator

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// withNewGoal returns a healthy fleet in which n2 has not reported its committed goal.
func withNewGoal() fleet.State {
	w := at.Healthy(fleet.Sentinel, 3)
	goal := w.Goals["n2"]
	goal.Epoch = 70
	w.Goals["n2"], w.Control.Committed = goal, 70
	return w
}

func TestOnlyALateAgentIsWoken(t *testing.T) {
	for name, tc := range map[string]struct {
		// change is applied just before the delay ends.
		change func(fleet.State)
		want   []string
	}{
		"late":          {func(fleet.State) {}, []string{"n2 70"}},
		"in time":       {func(w fleet.State) { at.Edit(w, "n2", func(r *fleet.ReportRecord) { r.Report.Epoch = 70 }) }, nil},
		"offline":       {func(w fleet.State) { at.Edit(w, "n2", func(r *fleet.ReportRecord) { r.Alive = false }) }, nil},
		"unresponsive":  {func(w fleet.State) { at.Silence(w, "n2") }, nil},
		"not committed": {func(w fleet.State) { w.Control.Committed-- }, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			var woken []string
			k := newWaker(func(_ context.Context, agent fleet.Report, epoch uint64) error {
				woken = append(woken, fmt.Sprint(agent.Node, " ", epoch))
				return nil
			}, logrus.New())
			w := withNewGoal()
			k.update(t.Context(), w)
			time.Sleep(wakeDelay - 1)
			tc.change(w)
			for range 3 {
				k.update(t.Context(), w)
				k.running.Wait()
			}
			if !slices.Equal(woken, tc.want) {
				t.Errorf("%s: woke %q, want %q", name, woken, tc.want)
			}
		})
	}
}
