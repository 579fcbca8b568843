//go:build e2e

package chaos

import (
	"context"
	"errors"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// isolatedFor is longer than a bounded group's isolated master may accept writes.
const isolatedFor = maxLag + 3*time.Second

func networkKinds() []kind {
	return []kind{
		{"cut master", always, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomMaster(ctx)
			return &fault{target: n.Name, hold: frozenFor, claim: stalled, start: n.Cut, heal: n.Heal}, err
		}},
		{"part master", always, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomBoundedMaster(ctx)
			return &fault{target: n.Name + " from its peers", hold: isolatedFor, isolated: n.Name, claim: partitioned(isolatedFor), heal: n.Heal,
				start: func(ctx context.Context) error { return errors.Join(r.cutFrom(ctx, n), r.cutTo(ctx, n)) }}, err
		}},
		{"cut one way from master", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomBoundedMaster(ctx)
			hold := isolatedFor
			if r.groups[0].shard > 0 {
				hold = oneWayWriteLimit + time.Second
			}
			return &fault{target: n.Name + " to its peers", hold: hold, isolated: n.Name, claim: oneWayPartitioned(hold), heal: n.Heal,
				start: func(ctx context.Context) error { return r.cutFrom(ctx, n) }}, err
		}},
		{"cut one way to master", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomBoundedMaster(ctx)
			return &fault{target: "its peers to " + n.Name, hold: isolatedFor, isolated: n.Name, claim: partitioned(isolatedFor), heal: n.Heal,
				start: func(ctx context.Context) error { return r.cutTo(ctx, n) }}, err
		}},
		{"flapping link", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomMaster(ctx)
			return &fault{target: n.Name, claim: stalled, heal: n.Heal, start: func(ctx context.Context) error { return flap(ctx, n) }}, err
		}},
		{"delay", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomMaster(ctx)
			return impairedLink(n, machine.Impairment{Delay: 20 * time.Millisecond, Jitter: 10 * time.Millisecond}), err
		}},
		{"loss", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			n, err := r.randomMaster(ctx)
			return impairedLink(n, machine.Impairment{Loss: 0.05}), err
		}},
	}
}

func (r *run) cutFrom(ctx context.Context, n *machine.Node) (err error) {
	for _, peer := range r.Others(n) {
		err = errors.Join(err, r.Lab.BlockOneWay(ctx, n, peer))
	}
	return err
}

func (r *run) cutTo(ctx context.Context, n *machine.Node) (err error) {
	for _, peer := range r.Others(n) {
		err = errors.Join(err, r.Lab.BlockOneWay(ctx, peer, n))
	}
	return err
}

// flap takes n's link down and up for about 4 s.
func flap(ctx context.Context, n *machine.Node) (err error) {
	for range 6 {
		err = errors.Join(err, n.Cut(ctx), ctxtime.Sleep(ctx, 400*time.Millisecond), n.Heal(ctx), ctxtime.Sleep(ctx, 300*time.Millisecond))
	}
	return err
}

// impairedLink returns a fault that makes n's link slow or lossy. That alone loses no write, but
// Sentinel may decide to fail over.
func impairedLink(n *machine.Node, line machine.Impairment) *fault {
	return &fault{target: n.Name, hold: 5 * time.Second, heal: n.Heal, claim: stalled,
		start: func(ctx context.Context) error { return n.Impair(ctx, line) }}
}
