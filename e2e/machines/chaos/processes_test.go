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
)

// place is a systemd unit on a node.
type place struct {
	node *machine.Node
	unit string
	// folder is the instance's directory, if any.
	folder string
}

func (p place) signal(ctx context.Context, signal string) error {
	return machinetest.Try(ctx, p.node, "systemctl", "kill", "--kill-who=main", "--signal="+signal, p.unit)
}

func signalAll(ctx context.Context, places []place, signal string) error {
	return machinetest.Parallel(places, func(p place) error { return p.signal(ctx, signal) })
}

func touchesOf(places []place) (touches []history.Touch) {
	for _, p := range places {
		touches = append(touches, history.Touch{Node: p.node.Name, Unit: p.unit})
	}
	return touches
}

func namesOf(places []place) string {
	var names []string
	for _, p := range places {
		unit, _, _ := strings.Cut(strings.TrimPrefix(p.unit, "redfleet-"), ".")
		names = append(names, p.node.Name+" "+unit)
	}
	return strings.Join(names, ", ")
}

// killed returns a fault that sends SIGKILL. systemd restarts the processes.
func killed(places []place, claim func(group) history.Claim) *fault {
	return &fault{target: namesOf(places), touches: touchesOf(places), claim: claim, heal: nothing,
		start: func(ctx context.Context) error { return signalAll(ctx, places, "KILL") }}
}

// frozen returns a fault that suspends the processes for hold.
func frozen(places []place, hold time.Duration, claim func(group) history.Claim) *fault {
	return &fault{target: namesOf(places), hold: hold, claim: claim,
		start: func(ctx context.Context) error { return signalAll(ctx, places, "STOP") },
		heal:  func(ctx context.Context) error { return signalAll(ctx, places, "CONT") }}
}

func (r *run) masterPlaces(ctx context.Context) (places []place, err error) {
	nodes, err := r.masters(ctx)
	for i, n := range nodes {
		places = append(places, r.groups[i].on(n))
	}
	return places, err
}

// replicaPlaces returns a random replica of each group.
func (r *run) replicaPlaces(ctx context.Context) (places []place, err error) {
	nodes, err := r.masters(ctx)
	for i, n := range nodes {
		others := slices.DeleteFunc(r.Others(n), func(o *machine.Node) bool { return r.groups[i].portOn(o) == 0 })
		places = append(places, r.groups[i].on(others[r.random.IntN(len(others))]))
	}
	return places, err
}

func (r *run) serversOn(n *machine.Node) (places []place) {
	for _, g := range r.groups {
		if g.portOn(n) != 0 {
			places = append(places, g.on(n))
		}
	}
	return places
}

func (r *run) sentinelsOn(n *machine.Node) (places []place) {
	for _, g := range r.groups {
		if g.sentinel != 0 {
			places = append(places, place{node: n, unit: g.sentinelUnit(), folder: g.sentinelFolder()})
		}
	}
	return places
}

func (r *run) everywhere(unit string) (places []place) {
	for _, n := range r.Nodes {
		places = append(places, place{node: n, unit: unit})
	}
	return places
}

// frozenFor exceeds down-after so that Sentinel fails over.
const frozenFor = downAfter + 2*time.Second

func processKinds() []kind {
	return []kind{
		{"kill master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.masterPlaces(ctx)
			return killed(places, crash), err
		}},
		{"kill replica", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaPlaces(ctx)
			return killed(places, harmless), err
		}},
		{"kill sentinel", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed(r.sentinelsOn(r.aNode()), harmless), nil
		}},
		{"kill agent", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed(r.everywhere(agentUnit), harmless), nil
		}},
		{"kill coordinator", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed(r.everywhere(coordinatorUnit), harmless), nil
		}},
		{"kill consul", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return killed([]place{{node: r.aNode(), unit: consulUnit}}, harmless), nil
		}},
		{"freeze master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.masterPlaces(ctx)
			return frozen(places, frozenFor, stalled), err
		}},
		{"freeze replica", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaPlaces(ctx)
			return frozen(places, frozenFor, harmless), err
		}},
		{"freeze sentinel", longOnly, func(_ context.Context, r *run) (*fault, error) {
			return frozen(r.sentinelsOn(r.aNode()), frozenFor, harmless), nil
		}},
		{"freeze agent", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return frozen(r.everywhere(agentUnit), 3*time.Second, harmless), nil
		}},
		{"freeze coordinator", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return frozen(r.everywhere(coordinatorUnit), 3*time.Second, harmless), nil
		}},
		{"freeze consul", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return frozen([]place{{node: r.aNode(), unit: consulUnit}}, 3*time.Second, harmless), nil
		}},
	}
}

// restarted returns a fault that restarts the units gracefully and concurrently, and waits for
// them. Masters switch over first, one group at a time.
func restarted(places []place) *fault {
	return &fault{target: namesOf(places), touches: touchesOf(places), claim: planned, heal: nothing,
		start: func(ctx context.Context) error {
			return machinetest.Parallel(places, func(p place) error { return machinetest.Try(ctx, p.node, "systemctl", "restart", p.unit) })
		}}
}
