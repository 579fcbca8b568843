package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	promoteAfter = 15 * time.Second
	// quickReplacement is replace_after in most events. slowReplacement outlasts an absence that must not cause a
	// replacement, as the generated value would.
	quickReplacement, slowReplacement = 20 * time.Second, 2 * time.Minute
	// unsyncedWindow is how much a power cut of all copies may lose, and replicationWindow that of a master alone.
	unsyncedWindow, replicationWindow = 2 * time.Second, 100 * time.Millisecond
	// target is the shard that the events hit. It has slot 0, whose master also answers the commands without a key.
	target = 0
)

// unattendedEvent is a failure with its goal. play returns an error only if the failure could not be caused.
type unattendedEvent struct {
	name            string
	play            func(*unattendedRun, context.Context) error
	replaceAfter    time.Duration
	partialCoverage bool
}

func (e unattendedEvent) String() string { return e.name }

func unattendedEvents() []unattendedEvent {
	return []unattendedEvent{
		{name: "zone-after-crash", play: (*unattendedRun).zoneAfterCrash, replaceAfter: quickReplacement},
		{name: "two-deaths", play: (*unattendedRun).twoDeaths, replaceAfter: quickReplacement},
		{name: "cold-start", play: (*unattendedRun).coldStart, replaceAfter: quickReplacement},
		{name: "stale-cold-start", play: (*unattendedRun).staleColdStart, replaceAfter: slowReplacement},
		{name: "partition", play: (*unattendedRun).partition, replaceAfter: slowReplacement},
		{name: "lost-shard", play: (*unattendedRun).lostShard, replaceAfter: quickReplacement, partialCoverage: true},
	}
}

// zoneAfterCrash kills a master, and two minutes later cuts the power of the zone whose loss costs most.
// Writes must resume within two node timeouts and 3 s. The zone then returns.
func (r *unattendedRun) zoneAfterCrash(ctx context.Context) error {
	crashed := r.initial[target].master
	if err := errors.Join(r.crashServer(ctx, crashed), ctxtime.Sleep(ctx, 2*time.Minute)); err != nil {
		return err
	}
	p := r.survey(ctx)
	r.progress("two minutes later: %v", p)
	zone := p.worstZone(zoneOf(crashed))
	nodes := slices.DeleteFunc(allNodes(), func(node int) bool { return zoneOf(node) != zone })
	fault, err := r.powerOff(ctx, nodes...)
	if err != nil {
		return err
	}
	// The other shards stop only once the cluster notices the loss, so the measurement must outlast the goal.
	const goal = 2*nodeTimeout + 3*time.Second
	_ = ctxtime.Sleep(ctx, goal)
	r.require(r.measureOutage(ctx, fault, r.reachableWriters()))
	r.requireOutageBelow(goal)
	if err := r.powerOn(ctx, nodes...); err != nil {
		return err
	}
	r.require(r.measureRedundancy(ctx, fault))
	r.readBack(ctx)
	return nil
}

// worstZone returns a zone with all copies of a shard, or else the one with the most masters. A tie goes to preferred.
func (p placement) worstZone(preferred string) string {
	masters, worst := map[string]int{}, preferred
	for _, c := range p {
		if c.master == 0 {
			continue
		}
		zone := zoneOf(c.master)
		if !slices.ContainsFunc(c.replicas, func(node int) bool { return zoneOf(node) != zone }) {
			return zone
		}
		masters[zone]++
	}
	for zone, count := range masters {
		if count > masters[worst] {
			worst = zone
		}
	}
	return worst
}

func (r *unattendedRun) crashServer(ctx context.Context, node int) error {
	r.progress("killing the server on %s", nodeName(node))
	server := dialEagerly(fleet.Addr{Host: r.hosts.m.host(node), Port: clusterPort}, r.password)
	defer server.Close()
	pid, err := strconv.Atoi(server.InfoMap(ctx, "server").Item("Server", "process_id"))
	if err != nil {
		return fmt.Errorf("finding the server on %s: %w", nodeName(node), err)
	}
	return errors.Join(endProcesses(ctx, syscall.SIGKILL, pid), r.setup.restartServer(node))
}

// twoDeaths ends a master's node permanently, and its replica's node once the shard has two copies again or the limit
// has passed. Every key must be there, and the shard must get two copies a second time.
func (r *unattendedRun) twoDeaths(ctx context.Context) error {
	for _, node := range []int{r.initial[target].master, r.initial[target].replicas[0]} {
		fault, err := r.powerOff(ctx, node)
		if err != nil {
			return err
		}
		r.require(r.measureOutage(ctx, fault, r.reachableWriters()))
		r.require(r.measureRedundancy(ctx, fault))
		_ = ctxtime.Sleep(ctx, nodeTimeout) // for the other servers to learn of the new replica
	}
	r.requireWrites(ctx, replicationWindow)
	return nil
}

// restartAllBut cuts the power of all nodes and of Consul together, and starts all but one node again.
func (r *unattendedRun) restartAllBut(ctx context.Context, dead int) (time.Time, error) {
	consul := r.hosts.m.consul
	if consul != nil {
		_ = consul.cmd.Process.Signal(syscall.SIGSTOP) // stop reports a process that has exited
	}
	fault, err := r.powerOff(ctx, r.hosts.reachable()...)
	if err != nil {
		return fault, err
	}
	if consul != nil {
		if err := consul.stop(); err != nil {
			return fault, err
		}
		if consul.daemon, err = consul.begin(); err != nil { // the nodes do not wait for it
			return fault, err
		}
	}
	return fault, r.powerOn(ctx, except(allNodes(), dead)...)
}

// coldStart restarts all nodes except a master's. The cluster must serve, and lose no write older than 2 s.
func (r *unattendedRun) coldStart(ctx context.Context) error {
	fault, err := r.restartAllBut(ctx, r.initial[target].master)
	if err != nil {
		return err
	}
	r.require(r.measureOutage(ctx, fault, r.reachableWriters()))
	if err := r.measureRedundancy(ctx, fault); err != nil { // measured, but not part of the goal
		r.progress("%v", err)
	}
	r.requireWrites(ctx, unsyncedWindow)
	return nil
}

// staleColdStart is coldStart after the master's replica has been down for a minute. The shard must wait for several
// times promote_after, status must say why, and the cluster must heal when the master's node returns.
func (r *unattendedRun) staleColdStart(ctx context.Context) error {
	master, replica := r.initial[target].master, r.initial[target].replicas[0]
	if _, err := r.powerOff(ctx, replica); err != nil {
		return err
	}
	_ = ctxtime.Sleep(ctx, time.Minute)
	fault, err := r.restartAllBut(ctx, master)
	if err != nil {
		return err
	}
	r.requireThroughout(ctx, 5*promoteAfter, func() error { return r.checkShardWaits(ctx, fault) })
	const reason = `Shard %d is waiting for %s, [^.(]*replica on %s was down`
	r.require(r.setup.checkStatus(ctx, fmt.Sprintf(reason, target+1, nodeName(master), nodeName(replica))))
	if err := r.powerOn(ctx, master); err != nil {
		return err
	}
	r.require(r.measureOutage(ctx, fault, r.writers))
	r.require(r.measureRedundancy(ctx, fault))
	r.requireWrites(ctx, unsyncedWindow)
	return nil
}

// checkShardWaits returns an error if the target shard has a master, or has acknowledged a write since a fault.
func (r *unattendedRun) checkShardWaits(ctx context.Context, fault time.Time) error {
	if node := r.survey(ctx)[target].master; node != 0 {
		return fmt.Errorf("%s took over the slots of shard %d", nodeName(node), target+1)
	}
	for _, w := range r.writers {
		if writes := w.acknowledged(); w.shard == target && writes[len(writes)-1].sent.After(fault) {
			return fmt.Errorf("shard %d acknowledged a write without its data", target+1)
		}
	}
	return nil
}

// partition cuts off a master's node with its proxy and its writers, until the other nodes have long had a new master.
// At most 1.5 s of acknowledged writes may be lost.
func (r *unattendedRun) partition(ctx context.Context) error {
	node := r.initial[target].master
	if !slices.Contains(applicationNodes(), node) {
		return fmt.Errorf("the master is on %s, which has no proxy", nodeName(node))
	}
	r.progress("cutting off %s", nodeName(node))
	fault := time.Now()
	if err := errors.Join(r.hosts.partition(ctx, node), ctxtime.Sleep(ctx, 4*nodeTimeout)); err != nil {
		return err
	}
	r.require(r.measureOutage(ctx, fault, r.reachableWriters()))
	if err := r.hosts.partition(ctx); err != nil {
		return err
	}
	r.require(r.measureRedundancy(ctx, fault))
	r.require(r.awaitWrites(ctx, r.writers))
	const goal = 1500 * time.Millisecond
	if r.readBack(ctx); r.lostSpan > goal {
		r.require(fmt.Errorf("%.2f s of acknowledged writes were lost, which is more than %s", r.lostSpan.Seconds(), goal))
	}
	return nil
}

// lostShard cuts the power of both copies of a shard for a minute. Every running proxy must stay ready and serve old
// and new clients of the other shards. The shard must return with its data.
func (r *unattendedRun) lostShard(ctx context.Context) error {
	nodes := append([]int{r.initial[target].master}, r.initial[target].replicas...)
	fault, err := r.powerOff(ctx, nodes...)
	if err != nil {
		return err
	}
	r.requireThroughout(ctx, time.Minute, func() error {
		err := r.checkShardWaits(ctx, fault)
		for _, w := range r.reachableWriters(target) {
			err = errors.Join(err, r.checkNewClient(ctx, w, time.Since(fault)))
		}
		return err
	})
	r.require(r.measureOutage(ctx, fault, r.reachableWriters(target)))
	r.requireOutageBelow(nodeTimeout)
	if err := r.powerOn(ctx, nodes...); err != nil {
		return err
	}
	r.require(r.measureRedundancy(ctx, fault))
	r.require(r.awaitWrites(ctx, r.writers))
	r.requireWrites(ctx, unsyncedWindow)
	return nil
}

// checkNewClient checks that a writer's proxy is ready. Once the cluster has had time to notice a loss, it also writes
// through a new connection.
func (r *unattendedRun) checkNewClient(ctx context.Context, w shardWriter, sinceLoss time.Duration) error {
	if err := r.setup.checkReady(ctx, w.node); err != nil || sinceLoss < 2*nodeTimeout {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	client := r.setup.dial(ctx, w.node)
	defer client.Close()
	return poll(ctx, surveyPace, "a new client on "+nodeName(w.node)+" is served", func() error {
		return client.Incr(ctx, w.key+":new").Err()
	})
}
