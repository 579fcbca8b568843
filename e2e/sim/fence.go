package sim

import (
	"context"
	"regexp"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
)

// forceFence runs `redfleet fence --force` on a node, and gives the instance time to start.
func (w *World) forceFence(ctx context.Context, node, instance, rule string) error {
	n := w.nodeOf(Event{Target: node}, nil)
	p := w.process(ctx, operatorName, n.host)
	defer p.kill()
	override, err := boot.PlanOverride(p.ctx, boot.Options{
		Config: w.agentConfig(n), Instance: fleet.InstanceID(instance), Network: p,
		FindEngine: redismodel.FindEngine, Clock: w.clockOf(n.host),
	}, rule)
	if err == nil {
		err = override.Apply(p.ctx)
	}
	pause(ctx, 10*time.Second)
	return err
}

var advisesEmptyStart = regexp.MustCompile(`on (\w+): redfleet fence (\S+) --force (no-data)`)

// startEmptyAsAdvised starts a group that has lost all its files. The ledger notices if a copy was left.
func (w *World) startEmptyAsAdvised(ctx context.Context) {
	if !w.schedule.has(LoseDisk) && !w.schedule.has(WipeData) {
		return
	}
	if advice := advisesEmptyStart.FindStringSubmatch(w.verifyProblem()); advice != nil {
		w.trace(operatorName, "starts %s empty: %v", advice[2], w.forceFence(ctx, advice[1], advice[2], advice[3]))
	}
}
