package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Maintenance that restarts servers, in groups and in clusters.
const (
	// RollOut changes tcp-backlog, which requires restarting each server.
	RollOut Kind = "rollout"
	// DrainNode drains the node in Target, reboots it if the drain succeeds, and undrains it.
	DrainNode Kind = "drain"
)

// restartDirective cannot be changed at runtime.
const restartDirective = "tcp-backlog"

// addMaintenance adds a rollout or drain, with a fault at one step, to some schedules. Both need a
// down-after that allows a switchover. It skips schedules that reapply the initial spec.
func (s *Schedule) addMaintenance() {
	r := seededRand(s.Seed).source("maintenance")
	if r.IntN(4) != 0 || !s.Evidence || s.has(ApplyMore) || s.has(ApplyAgain) || s.has(Duplicate) {
		return
	}
	e := Event{At: 7*time.Second + random(r, 10*time.Second), Kind: RollOut, For: 10 * time.Second}
	if r.IntN(3) == 0 {
		e.Kind, e.Target = DrainNode, "n"+strconv.Itoa(1+r.IntN(nodeCount))
	}
	fault, labels := drawAtLabel(r), []effect.Label{coordinator.LabelRequest, coordinator.LabelRequest, apply.LabelSettings}
	fault.Label, fault.Nth = labels[r.IntN(len(labels))], 1+r.IntN(8)
	s.Events = append(s.Events, e, fault)
}

func (w *World) rollOut() command {
	return w.applyEdit(func(g *fleet.GroupSpec) { g.Config[restartDirective] = []string{"300"} })
}

// drainCommand is `redfleet drain` or `redfleet undrain`.
func drainCommand(kind fleet.OperationKind, node string) command {
	return func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
		op := create(kind, nil)
		op.Node, op.Within = node, fleet.Duration(5*time.Minute)
		if kind == fleet.OperationUndrain {
			return []fleet.Operation{op}, nil, nil
		}
		return []fleet.Operation{op}, nil, refusal(drain.Refusals(now, node, nil))
	}
}

func (w *World) drainAndReboot(e Event) {
	if !w.retryUntilAccepted(e, drainCommand(fleet.OperationDrain, e.Target)) {
		return
	}
	const off = 3 * time.Second
	for w.now() < w.schedule.usualEnd()-off && w.checker.ctx.Err() == nil {
		pause(w.checker.ctx, time.Second)
		if slices.ContainsFunc(w.requests(), func(op fleet.Operation) bool {
			return op.Kind == fleet.OperationDrain && op.Phase == fleet.OperationDone && !op.Refused
		}) {
			w.execute(Event{Kind: PowerOff, Target: e.Target, For: off}, nil)
			return
		}
	}
}

// finishMaintenance undrains nodes and resumes halted operations after the last fault, as status
// advises. It describes any remaining work or a server that lacks a setting.
func (w *World) finishMaintenance(ctx context.Context) string {
	if !slices.ContainsFunc([]Kind{RollOut, Upgrade, DrainNode}, w.schedule.has) {
		return ""
	}
	now, _ := w.records()
	open := operation.Open(now)
	for _, op := range open {
		if op.Halted {
			w.trace(operatorName, "resumes %s: %v", kinds.All().DescribeProgress(op), w.runRequest(resume(op.ID)))
		}
	}
	if slices.ContainsFunc(open, advisesFailover) {
		_, err := w.requestFailover(w.checker.masterNode())
		w.trace(operatorName, "moves the master: %v", err)
	}
	// A node that was drained before the group formed counts too.
	if i := slices.IndexFunc(w.nodes, func(n *node) bool { return now.Drained(n.name) }); i >= 0 {
		node := w.nodes[i].name
		if !slices.ContainsFunc(open, func(op fleet.Operation) bool { return op.Kind == fleet.OperationUndrain }) {
			_, err := w.runCommand(drainCommand(fleet.OperationUndrain, node))
			w.trace(operatorName, "undrains %s: %v", node, err)
		}
		return node + " is drained"
	}
	if len(open) > 0 {
		return kinds.All().DescribeProgress(open[0])
	}
	return w.lacksSettings(ctx, now)
}

// resume is `redfleet operations resume`.
func resume(id string) requestFunc {
	return func(now fleet.State, _ string) (fleet.Operation, *fleet.SpecRecord, error) {
		op, err := operation.Resume(now.Operations[id])
		return op, nil, err
	}
}

// lacksSettings names a server that does not run with a changed setting of the spec.
func (w *World) lacksSettings(ctx context.Context, now fleet.State) string {
	if now.Spec == nil {
		return "there is no spec"
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	g, _ := now.Spec.Spec.Group("main")
	for _, name := range []string{restartDirective, "timeout"} {
		want := g.Config.Value(name)
		for _, addr := range w.servers() {
			if want == "" {
				break
			}
			if got, err := w.clients.sendCommands(ctx, addr.String(), "CONFIG GET "+name); fmt.Sprint(got) != "[["+name+" "+want+"]]" {
				return fmt.Sprintf("%s lacks %s %s: %v, %v", addr, name, want, got, err)
			}
		}
	}
	return ""
}

// servers returns the server addresses of group main.
func (w *World) servers() (all []fleet.Addr) {
	for _, m := range w.clusterMembers() {
		all = append(all, m.addr)
	}
	if w.schedule.Cluster > 0 {
		return all
	}
	for _, n := range w.members() {
		all = append(all, fleet.Addr{Host: n.host, Port: 6379})
	}
	return all
}

// undrainAsAdvised undrains a node if status advises it, also while the group is not healthy.
func (w *World) undrainAsAdvised(ctx context.Context) {
	if w.schedule.has(DrainNode) && strings.Contains(w.verifyProblem(), "redfleet undrain") {
		w.finishMaintenance(ctx)
	}
}
