package switchover

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

const (
	// maxComparedBytes is the size up to which the gate reads a key in one piece. That blocks a server about as long as
	// a switchover.
	maxComparedBytes = 16 << 20
	// shortPause is how long writes are paused to compare the keys that keep changing, and longPause how long in a
	// second comparison. Both are too short to cause a failover.
	shortPause, longPause = 250 * time.Millisecond, 900 * time.Millisecond
)

// CheckCopies is the copies gate of a switchover that runs without a coordinator. It returns an ErrRefused if a replica
// differs from its master.
func (r Runner) CheckCopies(ctx context.Context, op fleet.Operation) error {
	state, err := records.LoadState(ctx, r.Client, r.Fleet, time.Now(), false)
	if err != nil {
		return err
	}
	request := copies.BeforeSwitchover(state, op, op.Groups[0])
	var last *copies.Result
	find := func(copies.Request) *copies.Result { return last }
	gate, why := copies.Decide(request, find, time.Now(), "")
	if gate == copies.Open {
		return nil
	}
	r.Progress("%s", why)
	sealed, err := r.loadSecret(ctx, request.Group)
	if err != nil {
		return err
	}
	servers, err := shards.Open(state, r.Key, sealed, r.Network)
	if err != nil {
		return err
	}
	result, err := Compare(ctx, r.Effects, servers, request, func(int64) {})
	if err != nil {
		result.Err = err.Error()
	}
	result.Ended, last = time.Now(), &result
	if gate, why = copies.Decide(request, find, result.Ended, operation.SkipCopies(op)); gate == copies.Closed {
		return fmt.Errorf("%w: the copies gate is closed: %s", ErrRefused, why)
	}
	if why != "" {
		r.Progress("warning: %s", why)
	}
	return ctx.Err()
}

// Compare compares one shard after another, and stops at the first result that closes the gate. progress receives the
// number of keys so far.
func Compare(ctx context.Context, effects effect.Runner, servers shards.Servers, r copies.Request,
	progress func(int64)) (unproven copies.Result, failed error) {
	var earlier, keys int64
	o := keycopy.ReplicaOptions{Types: r.Types(), Rate: keycopy.DefaultRate, MaxBytes: maxComparedBytes}
	o.Progress = func(n int64) {
		keys = n
		progress(earlier + n)
	}
	for _, s := range r.Shards {
		result, err := compareShard(ctx, effects, servers, s, o, shortPause)
		if err == nil && result.Hot > 0 && result.Differing+result.Oversized == 0 {
			result, err = compareShard(ctx, effects, servers, s, o, longPause)
		}
		lacksProof := result.Uncompared > 0 && r.NeedsProof()
		if result.Differing > 0 || lacksProof || err != nil && !r.Urgent {
			return result, err
		}
		unproven, failed = cmp.Or(unproven, result), cmp.Or(failed, err)
		earlier += keys
	}
	return unproven, failed
}

// compareShard returns the result of a replica that differs, or else of one that is not proven equal, if any.
func compareShard(ctx context.Context, effects effect.Runner, servers shards.Servers, s copies.Shard,
	o keycopy.ReplicaOptions, pause time.Duration) (result copies.Result, _ error) {
	found := shards.Shard{Master: s.Master.Addr}
	for _, replica := range s.Replicas {
		found.Replicas = append(found.Replicas, replica.Addr)
	}
	// The pause is left to expire: CLIENT UNPAUSE would also end that of a concurrent switchover, and lose writes.
	o.Settle = func(ctx context.Context) error {
		master := servers.Network.Server(found.Master, servers.Password)
		defer master.Close()
		return effects.Do(ctx, LabelPause, func(ctx context.Context) error { return master.PauseWrites(ctx, pause) })
	}
	diffs, err := keycopy.CompareReplicas(ctx, keycopy.ShardOf(servers, found), o)
	for i, d := range diffs {
		if result.Differing == 0 && d.Differing()+d.Uncompared > 0 {
			result = copies.Result{Replica: s.Replicas[i].Node, Differing: d.Differing(), Uncompared: d.Uncompared,
				Hot: d.Hot, Oversized: d.Oversized}
		}
		err = cmp.Or(err, d.Err)
	}
	return result, err
}
