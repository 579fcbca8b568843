package coordinator

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/internal/copies"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// comparisons holds the latest comparison of each group in one term.
type comparisons struct {
	mu     sync.Mutex
	latest map[string]*comparison
}

type comparison struct {
	request copies.Request
	cancel  context.CancelFunc
	result  copies.Result
}

// find implements operation.Options.Compared.
func (all *comparisons) find(r copies.Request) *copies.Result {
	all.mu.Lock()
	defer all.mu.Unlock()
	if c := all.latest[r.Group]; c != nil && c.request.Token == r.Token {
		return new(c.result)
	}
	return nil
}

func (all *comparisons) update(change func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	change()
}

// forgetUnneeded cancels and drops the comparisons of removed groups and of rollouts that no longer wait for them. A
// resumed rollout therefore compares again.
func (all *comparisons) forgetUnneeded(state fleet.State) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.latest, func(group string, c *comparison) bool {
		op, found := state.Requests[c.request.Rollout]
		waits := found && op.Phase != fleet.OperationDone && !op.Halted && !op.Resumed && op.Paused == "" &&
			!slices.Contains(op.Rollout.SkipGates, fleet.GateCopies)
		if _, exists := state.Groups[group]; exists && (waits || c.request.Rollout == "") {
			return false
		}
		c.cancel()
		return true
	})
}

// startComparison replaces a group's comparison with a new one in the background. It stops when the term ends.
func (t *term) startComparison(ctx context.Context, state fleet.State, secrets *secretStore, r copies.Request) {
	var servers shards.Servers
	sealed, err := secrets.Of(r.Group)
	if err == nil {
		servers, err = shards.Open(state, t.key, sealed, t.network)
	}
	ctx, cancel := context.WithCancel(ctx)
	all, c := &t.comparisons, &comparison{request: r, cancel: cancel, result: copies.Result{Began: t.now()}}
	all.update(func() {
		if earlier := all.latest[r.Group]; earlier != nil {
			earlier.cancel()
		}
		all.latest[r.Group] = c
	})
	t.jobs.running.Go(func() {
		defer cancel()
		var result copies.Result
		if err == nil {
			result, err = t.compare(ctx, servers, r, func(keys int64) { all.update(func() { c.result.Keys = keys }) })
		}
		if err != nil {
			result.Err = err.Error()
			t.log.WithField("group", r.Group).WithError(err).Warn("cannot compare the replicas with their master")
		}
		all.update(func() {
			result.Began, result.Ended = c.result.Began, t.now()
			c.result = result
		})
		t.jobs.wake()
	})
}

const (
	// maxComparedBytes is the size up to which the gate reads a key. That blocks a server about as long as a switchover.
	maxComparedBytes = 16 << 20
	// shortPause is how long writes are paused to compare the keys that keep changing, and longPause how long in a
	// second comparison. Both are too short to cause a failover.
	shortPause, longPause = 250 * time.Millisecond, 900 * time.Millisecond
)

// compare compares one shard after another, and stops at the first that has a replica which is not proven equal.
func (t *term) compare(ctx context.Context, servers shards.Servers, r copies.Request, progress func(int64)) (copies.Result, error) {
	var earlier, keys int64
	o := keycopy.ReplicaOptions{Types: r.Types(), Rate: keycopy.DefaultRate, MaxBytes: maxComparedBytes}
	o.Progress = func(n int64) {
		keys = n
		progress(earlier + n)
	}
	for _, s := range r.Shards {
		result, err := t.compareShard(ctx, servers, s, o, shortPause)
		if err == nil && result.Hot > 0 && result.Differing+result.Oversized == 0 {
			result, err = t.compareShard(ctx, servers, s, o, longPause)
		}
		if err != nil || result.Replica != "" {
			return result, err
		}
		earlier += keys
	}
	return copies.Result{}, nil
}

// compareShard returns the result of a replica that differs, or else of one that is not proven equal, if any.
func (t *term) compareShard(ctx context.Context, servers shards.Servers, s copies.Shard, o keycopy.ReplicaOptions,
	pause time.Duration) (result copies.Result, _ error) {
	found := shards.Shard{Master: s.Master.Addr}
	for _, replica := range s.Replicas {
		found.Replicas = append(found.Replicas, replica.Addr)
	}
	// The pause is left to expire: CLIENT UNPAUSE would also end that of a concurrent switchover, and lose writes.
	o.Settle = func(ctx context.Context) error {
		master := servers.Network.Server(found.Master, servers.Password)
		defer master.Close()
		return t.effects.Do(ctx, switchover.LabelPause, func(ctx context.Context) error { return master.PauseWrites(ctx, pause) })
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
