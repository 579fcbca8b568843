//go:build long

package switchover

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// TestRunnerDiesLong kills a switchover at each effect, as kill -9 would, and checks that writes
// resume. Nothing changes before the failover request, and nothing is lost after the demotion. In
// between, the group recovers under the new master, and lost writes are only counted.
func TestRunnerDiesLong(t *testing.T) {
	for i, label := range Labels() {
		for _, at := range []effect.Point{effect.Before, effect.After} {
			t.Run(fmt.Sprintf("%s %s", at, label), func(t *testing.T) {
				t.Parallel()
				g := newGroup(t)
				g.record(2, time.Millisecond)
				began := g.rec.Now()
				from, _ := g.observe()
				if label == LabelFollow || label == LabelAnnounce {
					g.renameInfo("PING") // or the sentinels could see the promotion first and do this step themselves
				}
				if !dies(g.options(func(_ context.Context, l effect.Label, p effect.Point) error {
					if l == label && p == at {
						runtime.Goexit()
					}
					return nil
				})) {
					t.Fatal("the switchover finished without reaching this point")
				}
				g.renameInfo("INFO")
				died := time.Now()
				g.writing(100)
				took := time.Since(died)
				master := g.whole()
				found := g.checkHistory(began)[1]
				t.Logf("clients wrote again after %s; %d acknowledged, %d lost, two masters for %s, gap %s; the master was %s and is %s",
					took.Round(time.Millisecond), found.Acknowledged, found.Lost, found.Dual.Round(time.Millisecond), found.Gap.Round(time.Millisecond), from.Node, master.Node)
				asked := i > 1 || i == 1 && at == effect.After
				demoted := i > 4 || i == 4 && at == effect.After
				if asked != (master.Node != from.Node) {
					t.Errorf("the master was %s and is %s", from.Node, master.Node)
				}
				if (!asked || demoted) && (found.Lost > 0 || found.Dual > 0) {
					t.Errorf("%d acknowledged writes were lost, two masters for %s", found.Lost, found.Dual)
				}
				if limit := switchover.Pause(downAfter) + 5*time.Second; found.Gap > limit {
					t.Errorf("clients wrote nothing for %s, more than %s", found.Gap, limit)
				}
			})
		}
	}
}

// dies runs a switchover and reports whether its hook ended the goroutine before it finished.
func dies(o Options) bool {
	ended := make(chan bool)
	go func() {
		whole := false
		defer func() { ended <- !whole }()
		_, _ = moveMaster(context.Background(), o)
		whole = true
	}()
	return <-ended
}

// renameInfo makes the sentinels send command in place of INFO.
func (g *group) renameInfo(command string) {
	for _, s := range g.sentinels {
		s.Do("SENTINEL", "SET", "main", "rename-command", "INFO", command)
	}
}
