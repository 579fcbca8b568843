// Package clusterjobs runs operation jobs on the servers of a cluster. Pure functions decide what to do
// from the servers' live state.
//
// Key-by-key slot migration has these steps:
//  1. The target's epoch is raised above the source's, so that its claim will win.
//  2. Up to 64 slots, holding about 4,000 keys, are opened on the target and then on the source.
//  3. The source sends up to 100 keys per MIGRATE, which blocks the source while it sends and the
//     target while it loads. It is not pipelined, and a PING after all but the smallest transfers lets
//     the source answer its clients. The target's replicas must catch up after every 1,000 keys.
//  4. When the replicas of both masters have caught up, the target claims the slots, and then the
//     source releases them.
//  5. Those replicas must learn of the new owner before more slots are opened.
//
// Atomic migration requests up to 1,024 slots per task. A failed task is retried with 128 slots, and
// then key by key. With either method, a slot counts as moved when every master reports the target as
// its owner and none has it open.
package clusterjobs

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Options identifies a cluster and how to connect to it.
type Options struct {
	// Layout must include addresses.
	Layout   *fleet.Layout
	Password secret.Password
	Network  redis.Network
	Effects  effect.Runner
	// ProxyTimeout is how long a planned change waits for the proxies to pause, while clients of the other proxies
	// wait too. The limits of the later steps are multiples of it. The default is one second.
	ProxyTimeout time.Duration
	// RestartedForModules is the result of the fleet.State method of that name.
	RestartedForModules []fleet.Addr
	// HasModules is set if the servers load modules, which can store keys in slots that their master does not own.
	HasModules bool
	// Loading lists the IDs of the instances that their agents report as loading, which can be too busy to say so.
	Loading []string
}

// Runner has a connection to each instance of one cluster.
type Runner struct {
	Options
	servers map[string]*redis.Server
}

// Open returns a Runner that connects on demand.
func Open(o Options) *Runner {
	o.ProxyTimeout = cmp.Or(o.ProxyTimeout, time.Second)
	r := &Runner{Options: o, servers: map[string]*redis.Server{}}
	for _, member := range o.Layout.Members() {
		r.servers[member.ID] = o.Network.Server(member.Addr(), o.Password.Reveal())
	}
	return r
}

// Close closes the connections.
func (r *Runner) Close() {
	for _, s := range r.servers {
		_ = s.Close()
	}
}

// Do runs a job. The result is JSON-encodable and may accompany an error.
func (r *Runner) Do(ctx context.Context, job operation.Job) (any, error) {
	switch job.Task {
	case operation.TaskFailover:
		return r.failover(ctx, job.To)
	case operation.TaskRepair:
		return r.repair(ctx, job.For.Cluster.Choice)
	case operation.TaskReconnect:
		return nil, r.reconnect(ctx)
	case operation.TaskMove:
		return r.move(ctx, job.For.Cluster)
	case operation.TaskProveEmpty:
		return nil, r.verifyEmpty(ctx)
	default:
		return nil, fmt.Errorf("unknown task %q", job.Task)
	}
}

// queryTimeout is the timeout for querying an instance, unless Network sets one.
const queryTimeout = 500 * time.Millisecond

// Views queries all instances concurrently and returns the views received, by node ID.
func (r *Runner) Views(ctx context.Context) map[string]nodesconf.View {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.Network.Timeout, queryTimeout))
	defer cancel()
	views := map[string]nodesconf.View{}
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, member := range r.Layout.Members() {
		asked.Go(func() {
			if v, _, err := r.servers[member.ID].Cluster(ctx); err == nil && v.Myself == member.ID {
				mu.Lock()
				defer mu.Unlock()
				views[member.ID] = v
			}
		})
	}
	asked.Wait()
	return views
}
