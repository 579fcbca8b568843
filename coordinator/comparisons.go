package coordinator

import (
	"context"
	"maps"
	"sync"

	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// comparisons holds the latest comparison of each group and operation in one term.
type comparisons struct {
	mu     sync.Mutex
	latest map[string]*comparison
}

func comparisonKey(r copies.Request) string { return r.Group + "/" + r.Operation }

type comparison struct {
	request copies.Request
	cancel  context.CancelFunc
	result  copies.Result
}

// find implements operation.Options.Compared.
func (all *comparisons) find(r copies.Request) *copies.Result {
	all.mu.Lock()
	defer all.mu.Unlock()
	if c := all.latest[comparisonKey(r)]; c != nil && c.request.Token == r.Token {
		return new(c.result)
	}
	return nil
}

func (all *comparisons) update(change func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	change()
}

// forgetUnneeded cancels and drops the comparisons of removed groups and of operations that no longer wait for them.
// A resumed operation therefore compares again.
func (all *comparisons) forgetUnneeded(state fleet.State) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.latest, func(_ string, c *comparison) bool {
		op, found := state.Operations[c.request.Operation]
		paused := op.Paused != "" && op.AbortedBy == ""
		waits := found && op.Phase != fleet.OperationDone && !op.Halted && !op.Resumed && !paused && !op.Skips(fleet.GateCopies)
		if _, exists := state.Groups[c.request.Group]; exists && (waits || c.request.Operation == "") {
			return false
		}
		c.cancel()
		return true
	})
}

// startComparison starts a comparison in the background, in place of an earlier one. It stops when the term ends.
func (t *term) startComparison(ctx context.Context, state fleet.State, secrets *secretStore, r copies.Request) {
	var servers shards.Servers
	sealed, err := secrets.Of(r.Group)
	if err == nil {
		servers, err = shards.Open(state, t.key, sealed, t.network)
	}
	ctx, cancel := context.WithCancel(ctx)
	all, c := &t.comparisons, &comparison{request: r, cancel: cancel, result: copies.Result{Began: t.now()}}
	all.update(func() {
		if earlier := all.latest[comparisonKey(r)]; earlier != nil {
			earlier.cancel()
		}
		all.latest[comparisonKey(r)] = c
	})
	t.jobs.running.Go(func() {
		defer cancel()
		var result copies.Result
		if err == nil {
			progress := func(keys int64) { all.update(func() { c.result.Keys = keys }) }
			result, err = switchover.Compare(ctx, t.effects, servers, r, progress)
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
