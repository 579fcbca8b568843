package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// strayFor is how long an operator looks at verify before he does something.
const strayFor = 20 * time.Second

// stopStrays does what an operator does about a machine that runs an instance of a group
// which has no place for it any more, where no record tells that it left: it took an old
// goal from an answer of Consul that was long on its way, after the records were lost and
// rebuilt without it. The coordinator leaves what answers alone. He goes by what status
// says, and takes that machine away (docs/operations/troubleshooting.md), or only what is not wanted there
// where another group has a place on it; that the sentinels forget it then is judged like
// all else.
func (w *World) stopStrays(ctx context.Context, says string) {
	w.judge.mu.Lock()
	rebuilt := w.judge.recoveries > 0
	w.judge.mu.Unlock()
	if !rebuilt || w.now() < w.schedule.end()+strayFor {
		return
	}
	in := w.members()
	for _, n := range w.nodes {
		if slices.Contains(in, n) || w.isOff(n.host) || !stray(says, n.host) || w.systemd[n.host].find("sentinel-main") == nil {
			continue // one that has ended is only not forgotten yet
		}
		if w.systemd[n.host].find("redis-more") != nil {
			w.trace(operatorName, "takes the instances of main off %s, which has no place for them", n.name)
			w.takeOff(ctx, n, "sentinel-main-26379", "redis-main-6379")
			w.cover.rule("instances of a group that has no place for them, taken away")
			continue
		}
		w.trace(operatorName, "takes %s away, which is in no group and runs an instance of one", n.name)
		w.powerOff(n)
		w.cover.rule("a machine that is in no group, taken away")
	}
}

// takeOff is systemctl disable --now.
func (w *World) takeOff(ctx context.Context, n *node, ids ...fleet.InstanceID) {
	p := w.process(ctx, operatorName, n.host)
	defer p.kill()
	by := w.systemd[n.host].hand(p)
	defer by.Close()
	for _, id := range ids {
		if err := by.Retire(ctx, id); err != nil {
			w.trace(operatorName, "%s on %s: %v", id, n.name, err)
		}
	}
}

// stray: status says that sentinels know one at this host, which is none of the group's.
func stray(says, host string) bool {
	return strings.HasPrefix(says, "group main is ") && strings.Contains(says, " knows a foreign one, "+host+":26379 ")
}
