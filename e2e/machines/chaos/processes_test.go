//go:build e2e

package chaos

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// unitRef is a systemd unit on a node.
type unitRef struct {
	node *machine.Node
	unit string
	// dir is the instance's directory, if any.
	dir string
}

func (r unitRef) signal(ctx context.Context, signal string) error {
	return machinetest.Try(ctx, r.node, "systemctl", "kill", "--kill-who=main", "--signal="+signal, r.unit)
}

func signalAll(ctx context.Context, places []unitRef, signal string) error {
	return machinetest.Parallel(places, func(r unitRef) error { return r.signal(ctx, signal) })
}

func touchesOf(places []unitRef) (touches []history.Touch) {
	for _, r := range places {
		touches = append(touches, history.Touch{Node: r.node.Name, Unit: r.unit})
	}
	return touches
}

func namesOf(places []unitRef) string {
	var names []string
	for _, r := range places {
		unit, _, _ := strings.Cut(strings.TrimPrefix(r.unit, "redfleet-"), ".")
		names = append(names, r.node.Name+" "+unit)
	}
	return strings.Join(names, ", ")
}

// killed returns a fault that sends SIGKILL. systemd restarts the processes.
func killed(places []unitRef, claim func(group) history.Claim) *fault {
	return &fault{target: namesOf(places), touches: touchesOf(places), claim: claim, heal: nothing,
		start: func(ctx context.Context) error { return signalAll(ctx, places, "KILL") }}
}

// frozen returns a fault that suspends the processes for hold.
func frozen(places []unitRef, hold time.Duration, claim func(group) history.Claim) *fault {
	return &fault{target: namesOf(places), hold: hold, claim: claim,
		start: func(ctx context.Context) error { return signalAll(ctx, places, "STOP") },
		heal:  func(ctx context.Context) error { return signalAll(ctx, places, "CONT") }}
}

// frozenMasters is like frozen. An agent kills a master that is replaced meanwhile, so it may have no process to resume.
func frozenMasters(places []unitRef, hold time.Duration) *fault {
	f := frozen(places, hold, stalled)
	resume := f.heal
	f.touches, f.heal = touchesOf(places), func(ctx context.Context) error {
		return waittest.Poll(ctx, time.Minute, func() error { return resume(ctx) })
	}
	return f
}

func (r *run) masterUnits(ctx context.Context) (places []unitRef, err error) {
	nodes, err := r.masters(ctx)
	for i, n := range nodes {
		places = append(places, r.groups[i].on(n))
	}
	return places, err
}

// replicaUnits returns a random replica of each group.
func (r *run) replicaUnits(ctx context.Context) (places []unitRef, err error) {
	nodes, err := r.masters(ctx)
	for i, n := range nodes {
		others := slices.DeleteFunc(r.Others(n), func(o *machine.Node) bool { return r.groups[i].portOn(o) == 0 })
		places = append(places, r.groups[i].on(others[r.random.IntN(len(others))]))
	}
	return places, err
}

func (r *run) serversOn(n *machine.Node) (places []unitRef) {
	for _, g := range r.groups {
		if g.portOn(n) != 0 {
			places = append(places, g.on(n))
		}
	}
	return places
}

func (r *run) sentinelsOn(n *machine.Node) (places []unitRef) {
	for _, g := range r.groups {
		if g.sentinel != 0 {
			places = append(places, unitRef{node: n, unit: g.sentinelUnit(), dir: g.sentinelDir()})
		}
	}
	return places
}

func (r *run) everywhere(unit string) (places []unitRef) {
	for _, n := range r.Nodes {
		places = append(places, unitRef{node: n, unit: unit})
	}
	return places
}

// frozenFor exceeds down-after so that Sentinel fails over.
const frozenFor = downAfter + 2*time.Second

func processKinds() []kind {
	return []kind{
		{"kill master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.masterUnits(ctx)
			return killed(places, crash), err
		}},
		{"kill replica", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaUnits(ctx)
			return killed(places, harmless), err
		}},
		{"kill sentinel", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed(r.sentinelsOn(r.randomNode()), harmless), nil
		}},
		{"kill agent", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed(r.everywhere(agentUnit), harmless), nil
		}},
		{"kill coordinator", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed(r.everywhere(coordinatorUnit), harmless), nil
		}},
		{"kill consul", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed([]unitRef{{node: r.randomNode(), unit: consulUnit}}, harmless), nil
		}},
		{"freeze master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.masterUnits(ctx)
			return frozenMasters(places, frozenFor), err
		}},
		{"freeze replica", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaUnits(ctx)
			return frozen(places, frozenFor, harmless), err
		}},
		{"freeze sentinel", longOnly, func(_ context.Context, r *run) (*fault, error) {
			return frozen(r.sentinelsOn(r.randomNode()), frozenFor, harmless), nil
		}},
		{"freeze agent", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return frozen(r.everywhere(agentUnit), 3*time.Second, harmless), nil
		}},
		{"freeze coordinator", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return frozen(r.everywhere(coordinatorUnit), 3*time.Second, harmless), nil
		}},
		{"freeze consul", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return frozen([]unitRef{{node: r.randomNode(), unit: consulUnit}}, 3*time.Second, harmless), nil
		}},
	}
}

// restarted returns a fault that restarts the units gracefully and concurrently, and waits for
// them. Masters switch over first, one group at a time.
func restarted(places []unitRef) *fault {
	return &fault{target: namesOf(places), touches: touchesOf(places), claim: planned, heal: nothing,
		start: func(ctx context.Context) error {
			return machinetest.Parallel(places, func(r unitRef) error { return machinetest.Try(ctx, r.node, "systemctl", "restart", r.unit) })
		}}
}
