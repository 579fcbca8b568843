//go:build long

package fleettest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// moveRig is a cluster with agents. The test runs the coordinator's jobs itself, so that no repair
// hides their results.
type moveRig struct {
	*Fleet
	t      *testing.T
	layout *fleet.Layout
	pw     secret.Password
	agents map[string]*Daemon
	client *goredis.ClusterClient
	// want holds all expected keys and values.
	want map[string]string
}

// newMoveRig starts a cluster on an engine from .ci/engines, or on the host's if engine is "".
func newMoveRig(t *testing.T, engine string, keys int, edits ...func(*fleet.GroupSpec)) *moveRig {
	t.Helper()
	r := &moveRig{Fleet: newFleet(t), t: t, agents: map[string]*Daemon{}, want: map[string]string{}}
	r.Apply(fleet.SpecRecord{Spec: r.ClusterSpec(6, func(g *fleet.GroupSpec) {
		if engine != "" {
			g.Engine, g.EngineVersion, _ = strings.Cut(engine, "-")
		}
		for _, edit := range edits {
			edit(g)
		}
	})})
	c := r.StartCoordinator(1, nil)
	for i := 1; i <= 6; i++ {
		if engine != "" {
			r.PutEngine(i, engine)
		}
		r.agents[fmt.Sprint("n", i)] = r.StartAgent(i, nil)
	}
	r.WaitServing(servingTimeout)
	state, err := r.World(t.Context())
	r.must(errors.Join(err, c.Stop()))
	r.pw, err = secret.NewPassword(r.Password())
	r.must(err)
	r.layout, r.client = state.Cluster("main"), clusterClient(t, r.Fleet)
	for i := range keys {
		r.want["kept-"+strconv.Itoa(i)] = strconv.Itoa(i)
	}
	r.put(r.want)
	return r
}

func (r *moveRig) must(err error) {
	r.t.Helper()
	errtest.Must(r.t, err)
}

func (r *moveRig) put(values map[string]string) {
	r.t.Helper()
	_, err := r.client.Pipelined(r.t.Context(), func(p goredis.Pipeliner) error {
		for key, value := range values {
			p.Set(r.t.Context(), key, value, 0)
		}
		return nil
	})
	r.must(err)
	maps.Copy(r.want, values)
}

func (r *moveRig) runner(hook effect.Hook) *clusterjobs.Runner {
	k := clusterjobs.Open(clusterjobs.Options{Layout: r.layout, Password: r.pw, Network: redis.Network{}, Effects: effect.New(hook)})
	r.t.Cleanup(k.Close)
	return k
}

// masters returns the masters once all of them serve and have a replica.
func (r *moveRig) masters() (masters slotmove.Masters) {
	r.t.Helper()
	k := r.runner(nil)
	waittest.NoError(r.t, failoverTimeout, func() (err error) {
		views := k.Views(r.t.Context())
		if masters, err = slotmove.FindMasters(r.layout, views, nil); err != nil {
			return err
		}
		for _, v := range masters {
			info, _ := r.send(v.Myself, "CLUSTER", "INFO").Text()
			acks, _ := r.send(v.Myself, "WAIT", 1, 100).Int()
			if !strings.Contains(info, "cluster_state:ok") || acks != 1 || len(slotmove.Followers(views, v.Myself)) != 1 {
				return fmt.Errorf("%s has %d replicas: %s", v.Self().Addr, acks, info)
			}
		}
		return nil
	})
	return masters
}

// send sends one command, or two separated by ";", to an instance and returns the last reply.
func (r *moveRig) send(id string, args ...any) *goredis.Cmd {
	member, _, _ := r.layout.Member(id)
	c := goredis.NewClient(&goredis.Options{Addr: member.Addr().String(), Password: r.pw.Reveal(), Protocol: 2, MaxRetries: -1, PoolSize: 1, DisableIdentity: true})
	defer func() { _ = c.Close() }()
	if i := slices.Index(args, any(";")); i >= 0 {
		c.Do(r.t.Context(), args[:i]...)
		args = args[i+1:]
	}
	return c.Do(r.t.Context(), args...)
}

// runJob runs one move job and stores its progress in request.
func (r *moveRig) runJob(ctx context.Context, request *fleet.ClusterOperation, hook effect.Hook) error {
	k := r.runner(hook)
	defer k.Close()
	result, err := k.Do(ctx, operation.Job{Task: operation.TaskMove, For: fleet.Operation{Cluster: *request}})
	request.Progress = result.(fleet.SlotProgress)
	return err
}

// finish runs jobs until all slots have moved, and checks the result.
func (r *moveRig) finish(request *fleet.ClusterOperation, hook effect.Hook) {
	r.t.Helper()
	r.runJobs(request, hook)
	r.check(request)
}

func (r *moveRig) runJobs(request *fleet.ClusterOperation, hook effect.Hook) {
	r.t.Helper()
	waittest.NoError(r.t, failoverTimeout, func() error {
		if err := r.runJob(r.t.Context(), request, hook); err != nil || request.Progress.Slots == request.Progress.Of {
			return err
		}
		return fmt.Errorf("%+v", request.Progress)
	})
}

func (r *moveRig) check(request *fleet.ClusterOperation) {
	r.t.Helper()
	masters := r.masters()
	for _, m := range request.Moves {
		for _, v := range masters {
			if missing := m.Slots.Without(slotmove.Owned(v, masters[m.To].Myself)); len(missing) > 0 {
				r.t.Fatalf("%s does not give slots %s to shard %d", v.Self().Addr, missing, m.To)
			}
		}
	}
	r.checkSlotsClosed()
	r.checkReachable()
	var keys int64
	for _, v := range masters {
		in, err := r.At(v.Self().Addr).Observe(r.t.Context())
		r.must(err)
		keys += in.Keys - in.Expiring - in.Libraries
	}
	if keys != int64(len(r.want)) {
		r.t.Fatalf("the masters have %d keys, and %d were written", keys, len(r.want))
	}
}

func (r *moveRig) checkSlotsClosed() {
	r.t.Helper()
	k := r.runner(nil)
	for _, v := range k.Views(r.t.Context()) {
		if len(v.Open()) > 0 && !v.Self().Replica {
			r.t.Fatalf("%s has slots %s open", v.Self().Addr, v.Open())
		}
	}
}

// checkReachable reads all keys as a new client.
func (r *moveRig) checkReachable() {
	r.t.Helper()
	c := goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: r.client.Options().Addrs, Password: r.pw.Reveal()})
	defer func() { _ = c.Close() }()
	keys := slices.Collect(maps.Keys(r.want))
	replies, _ := c.Pipelined(r.t.Context(), func(p goredis.Pipeliner) error {
		for _, key := range keys {
			p.Get(r.t.Context(), key)
		}
		return nil
	})
	for i, key := range keys {
		if got := replies[i].(*goredis.StringCmd); got.Val() != r.want[key] {
			r.t.Fatalf("%s in slot %d is %.20q, not %.20q: %v", key, fleet.SlotOf(key), got.Val(), r.want[key], got.Err())
		}
	}
}

// nextMove returns a move of n slots between shards 1 and 2. The target is the shard with the lower
// epoch, which forces an epoch bump.
func (r *moveRig) nextMove(n int) (request *fleet.ClusterOperation, from, to nodesconf.View) {
	masters, m := r.masters(), fleet.SlotMove{From: 1, To: 2}
	if masters[1].Self().Epoch < masters[2].Self().Epoch {
		m.From, m.To = 2, 1
	}
	m.Slots = masters[m.From].Self().Slots.Lowest(n)
	return &fleet.ClusterOperation{Moves: []fleet.SlotMove{m}, ByKeys: true}, masters[m.From], masters[m.To]
}

// moveKeys returns n key names that hash to slots.
func moveKeys(prefix string, slots fleet.Slots, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := prefix + strconv.Itoa(i); slots.Has(fleet.SlotOf(key)) {
			keys = append(keys, key)
		}
	}
	return keys
}

// startCounters increments keys in slots with a default client, in pipelines of atOnce commands. Lost
// writes show up in the sums.
func (r *moveRig) startCounters(slots fleet.Slots, atOnce, perSecond int) (stop func() (rate float64)) {
	const writers = 2
	keys := moveKeys("count-", slots, writers*atOnce*4)
	sums := make([]int, len(keys))
	for i, key := range keys {
		sums[i], _ = strconv.Atoi(r.want[key])
	}
	var stopped atomic.Bool
	var acked atomic.Int64
	var running sync.WaitGroup
	began, ctx := time.Now(), r.t.Context()
	for w := range writers {
		running.Go(func() {
			for round := 0; !stopped.Load(); round++ {
				first := (w*4 + round%4) * atOnce
				replies, _ := r.client.Pipelined(ctx, func(p goredis.Pipeliner) error {
					for _, key := range keys[first : first+atOnce] {
						p.Incr(ctx, key)
					}
					return nil
				})
				for i, reply := range replies {
					if err := reply.Err(); err == nil {
						sums[first+i]++
						acked.Add(1)
					} else if text := err.Error(); !strings.HasPrefix(text, "ASK") && !strings.HasPrefix(text, "MOVED") && ctx.Err() == nil {
						r.t.Errorf("a client got: %v", err)
						return
					}
				}
				time.Sleep(slotmove.Due(acked.Load(), perSecond) - time.Since(began))
			}
		})
	}
	end := func() { stopped.Store(true); running.Wait() }
	r.t.Cleanup(end)
	return func() float64 {
		end()
		for i, key := range keys {
			if sums[i] > 0 {
				r.want[key] = strconv.Itoa(sums[i])
			}
		}
		return float64(acked.Load()) / time.Since(began).Seconds()
	}
}

// moveAt returns a hook that calls do the first time it reaches label and point.
func moveAt(label effect.Label, point effect.Point, do func() error) (hook effect.Hook, reached *bool) {
	reached = new(bool)
	return func(_ context.Context, l effect.Label, at effect.Point) error {
		if l != label || at != point || *reached {
			return nil
		}
		*reached = true
		return do()
	}, reached
}
