package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// shardTags has a hash tag for each shard, in the order of their slots.
	shardTags = "bca"
	// keysPerShard are written before the event.
	keysPerShard = 1000
	// serversPerNode is the most that a node can run: one of each shard.
	serversPerNode  = len(shardTags)
	applicationPace = 50 * time.Millisecond
	surveyPace      = 250 * time.Millisecond
)

// unattendedRun is one event on one setup.
type unattendedRun struct {
	name     string
	limit    time.Duration
	hosts    *hosts
	setup    clusterSetup
	password string
	writers  []shardWriter
	// initial is the placement before the event, and powerCuts has the times of the power cuts.
	initial   placement
	powerCuts []time.Time

	// missed lists the parts of the goal that the setup did not meet.
	missed []string
	// outage and redundantAfter are in seconds, and infinite if the cluster did not recover.
	outage, redundantAfter float64
	acknowledged, lost     int
	// lostSpan is the longest time over which one writer's writes were lost.
	lostSpan time.Duration
}

// shardWriter is an application on a node that writes to one shard.
type shardWriter struct {
	*listWriter
	node, shard int
}

// shardCopies are the reachable servers that have a shard's current data.
type shardCopies struct {
	// master is a node, or 0 if the shard has no master. replicas are the other nodes that are in sync with it.
	master   int
	masterID string
	replicas []int
}

type placement [len(shardTags)]shardCopies

func (r *unattendedRun) progress(format string, args ...any) {
	progress("%s %s: %s", time.Now().Format(time.TimeOnly), r.name, fmt.Sprintf(format, args...))
}

// require records a missed part of the goal if err is not nil, and reports whether it is nil.
func (r *unattendedRun) require(err error) bool {
	if err != nil && !slices.Contains(r.missed, err.Error()) {
		r.progress("missed: %v", err)
		r.missed = append(r.missed, err.Error())
	}
	return err == nil
}

// prepare creates the cluster, fills it and starts the writers.
func (r *unattendedRun) prepare(ctx context.Context, event unattendedEvent) (err error) {
	creating, cancel := context.WithTimeout(ctx, clusterLimit)
	defer cancel()
	if r.password, err = r.setup.create(creating, event); err != nil {
		return err
	}
	if r.initial, err = r.awaitCopies(creating); err != nil {
		return err
	}
	for _, node := range applicationNodes() {
		for shard, tag := range shardTags {
			key := fmt.Sprintf("{%c}:%s", tag, nodeName(node))
			writer := startListWriter(ctx, r.setup.dial(ctx, node), key, applicationPace)
			r.writers = append(r.writers, shardWriter{writer, node, shard})
		}
	}
	if err := r.awaitWrites(creating, r.writers); err != nil {
		return err
	}
	for shard := range shardTags {
		var pairs []any
		for _, key := range shardKeys(shard) {
			pairs = append(pairs, key, key)
		}
		if err := r.writers[shard].client.MSet(creating, pairs...).Err(); err != nil {
			return err
		}
	}
	r.progress("started with %v", r.initial)
	return ctxtime.Sleep(ctx, 2*nodeTimeout) // until all servers and reports agree, and the first AOFs are complete
}

func shardKeys(shard int) (keys []string) {
	for i := range keysPerShard {
		keys = append(keys, fmt.Sprintf("{%c}:%d", shardTags[shard], i))
	}
	return keys
}

func (c shardCopies) String() string {
	return fmt.Sprintf("master n%d, replicas %v;", c.master, c.replicas)
}

// survey queries the servers of the reachable nodes.
func (r *unattendedRun) survey(ctx context.Context) (p placement) {
	followers := map[string][]int{}
	for _, node := range r.hosts.reachable() {
		for i := range serversPerNode {
			s := redis.DialTimeout(fleet.Addr{Host: r.hosts.m.host(node), Port: clusterPort + i}, r.password, clientTimeout)
			if view, _, err := s.Cluster(ctx); err == nil {
				self := view.Self()
				if role, err := s.Role(ctx); err == nil && role.LinkState == "connected" {
					followers[self.Follows] = append(followers[self.Follows], node)
				}
				for shard := range p {
					if self.Slots.Has(fleet.SlotOf(shardTags[shard : shard+1])) {
						p[shard] = shardCopies{master: node, masterID: self.ID}
					}
				}
			}
			_ = s.Close()
		}
	}
	for shard, c := range p {
		if c.master != 0 {
			p[shard].replicas = except(followers[c.masterID], c.master)
		}
	}
	return p
}

// awaitCopies waits until each shard has a master, and a replica in sync on another node.
func (r *unattendedRun) awaitCopies(ctx context.Context) (p placement, err error) {
	limited, cancel := context.WithTimeout(ctx, r.limit)
	defer cancel()
	err = poll(limited, surveyPace, "every shard has two copies", func() error {
		p = r.survey(ctx)
		if slices.ContainsFunc(p[:], func(c shardCopies) bool { return len(c.replicas) == 0 }) {
			return fmt.Errorf("found %v", p)
		}
		return nil
	})
	return p, err
}

func (r *unattendedRun) awaitWrites(ctx context.Context, writers []shardWriter) error {
	ctx, cancel := context.WithTimeout(ctx, r.limit)
	defer cancel()
	for _, w := range writers {
		if err := w.awaitWrite(ctx); err != nil {
			return fmt.Errorf("shard %d from %s: %w", w.shard+1, nodeName(w.node), err)
		}
	}
	return nil
}

// reachableWriters returns the writers on the reachable nodes, except those of some shards.
func (r *unattendedRun) reachableWriters(exceptShards ...int) []shardWriter {
	return slices.DeleteFunc(slices.Clone(r.writers), func(w shardWriter) bool {
		return !slices.Contains(r.hosts.reachable(), w.node) || slices.Contains(exceptShards, w.shard)
	})
}

// measureOutage waits until the writers are served, and records their longest pause since a fault.
func (r *unattendedRun) measureOutage(ctx context.Context, fault time.Time, writers []shardWriter) error {
	if err := r.awaitWrites(ctx, writers); err != nil {
		r.outage = math.Inf(1)
		return err
	}
	for _, w := range writers {
		r.outage = max(r.outage, w.longestPause(fault).Seconds())
	}
	r.progress("writes are served")
	return nil
}

// measureRedundancy waits until every shard has two copies, and records the time since a fault.
func (r *unattendedRun) measureRedundancy(ctx context.Context, fault time.Time) error {
	if math.IsInf(r.outage, 1) {
		r.redundantAfter = r.outage
		return errors.New("a shard has no master")
	}
	p, err := r.awaitCopies(ctx)
	if err != nil {
		r.redundantAfter = math.Inf(1)
		return err
	}
	r.redundantAfter = max(r.redundantAfter, time.Since(fault).Seconds())
	r.progress("redundant with %v", p)
	return nil
}

// requireOutageBelow records a missed goal if the outage was longer.
func (r *unattendedRun) requireOutageBelow(limit time.Duration) {
	if r.outage > limit.Seconds() {
		r.require(fmt.Errorf("writes stopped for %.2f s, which is more than %s", r.outage, limit))
	}
}

// readBack stops the writers, and returns their lost writes. A write that cannot be read counts as lost.
// It also requires the keys from before the event.
func (r *unattendedRun) readBack(ctx context.Context) (lost []acknowledgedWrite) {
	r.require(r.setup.checkStatus(ctx)) // for the logs
	for _, w := range r.writers {
		w.stop()
	}
	ctx, cancel := context.WithTimeout(ctx, 2*nodeTimeout)
	defer cancel()
	client := r.reachableWriters()[0].client
	for shard := range shardTags {
		r.require(poll(ctx, surveyPace, "every key is there", func() error {
			found, err := client.Exists(ctx, shardKeys(shard)...).Result()
			if err == nil && found < keysPerShard {
				return fmt.Errorf("shard %d has %d of %d", shard+1, found, keysPerShard)
			}
			return err
		}))
	}
	for _, w := range r.writers {
		w.client = client
		missing, err := w.findLost(ctx)
		if r.require(err); len(missing) > 0 {
			r.lostSpan = max(r.lostSpan, missing[len(missing)-1].answered.Sub(missing[0].sent)+applicationPace)
		}
		r.acknowledged, lost = r.acknowledged+len(w.acknowledged()), append(lost, missing...)
	}
	r.lost = len(lost)
	return lost
}

// requireWrites reads the writes back. Only those from the last moments before a power cut may be missing.
func (r *unattendedRun) requireWrites(ctx context.Context, exempt time.Duration) {
	if older := countUnexcused(r.readBack(ctx), r.powerCuts, exempt); older > 0 {
		r.require(fmt.Errorf("%d lost writes were not from the last %s before a power cut", older, exempt))
	}
}

// countUnexcused counts the writes that were neither in flight at a power cut nor acknowledged just before it.
func countUnexcused(lost []acknowledgedWrite, powerCuts []time.Time, exempt time.Duration) (n int) {
	for _, w := range lost {
		excuses := func(cut time.Time) bool { return w.sent.Before(cut) && cut.Sub(w.answered) <= exempt }
		if !slices.ContainsFunc(powerCuts, excuses) {
			n++
		}
	}
	return n
}

func (r *unattendedRun) powerOff(ctx context.Context, nodes ...int) (time.Time, error) {
	r.progress("cutting the power of nodes %v", nodes)
	at, err := r.hosts.powerOff(ctx, nodes...)
	r.powerCuts = append(r.powerCuts, at)
	return at, err
}

func (r *unattendedRun) powerOn(ctx context.Context, nodes ...int) error {
	r.progress("starting nodes %v", nodes)
	err := r.hosts.powerOn(ctx, nodes...)
	for _, node := range nodes {
		err = errors.Join(err, r.setup.boot(node))
	}
	return err
}

// requireThroughout calls check every second for a while, and records its first error.
func (r *unattendedRun) requireThroughout(ctx context.Context, d time.Duration, check func() error) {
	for end, held := time.Now().Add(d), true; time.Now().Before(end) && ctxtime.Sleep(ctx, time.Second) == nil; {
		held = held && r.require(check())
	}
}
