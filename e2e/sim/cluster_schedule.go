package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// LoseNodesConf kills a cluster instance and truncates its nodes.conf, or deletes the file if For
// is set.
const LoseNodesConf Kind = "lose-nodes-conf"

const (
	clusterShards = 3
	// clusterEnd is when all faults of a cluster run end.
	clusterEnd = 40 * time.Second
)

// drawnInClusters lists the cluster faults, weighted by repetition.
var drawnInClusters = []Kind{
	KillRedis, KillRedis, KillRedis, KillRestart, KillRestart, StopRedis, FreezeRedis, FreezeHost, PowerOff, PowerOff, PowerOff, PowerOffAll,
	Cut, CutOneWay, Isolate, Isolate, Slow, LoseData, LoseDisk, LoseNodesConf, ReadOnly, KillAgent, FreezeAgent, KillCoordinator, FreezeLeader,
	ConsulRefused, ConsulNoLeader, ConsulLost, ConsulMute, ConsulLate, ConsulAll, ExpireAgent, ExpireLease, Rollback, LoseConsul,
}

// ClusterLabels returns the labels specific to clusters, except those of slot migration.
func ClusterLabels() []effect.Label { return append(apply.ClusterLabels(), clusterjobs.LabelFailover) }

// NewClusterSchedule generates a seed's schedule for a cluster of three nodes with two instances
// each, or six nodes with one. One seed in eight plays the unattended events instead.
func NewClusterSchedule(seed uint64) Schedule {
	if seed%8 == 0 {
		return newUnattendedSchedule(seed)
	}
	r := seededRand(seed).source("cluster")
	s := Schedule{Seed: seed, Cluster: 3 + 3*r.IntN(2), Plain: r.IntN(4) == 0, Persist: r.IntN(5) != 0, Evidence: r.IntN(2) == 0}
	s.Events = append(s.Events, Event{At: 500*time.Millisecond + random(r, time.Second), Kind: Apply, Target: "main"})
	for range 1 + r.IntN(6) {
		s.Events = append(s.Events, s.drawInCluster(r))
	}
	for range r.IntN(4) {
		e := drawAtLabel(r)
		if labels := ClusterLabels(); r.IntN(2) == 0 {
			e.Label, e.Nth = labels[r.IntN(len(labels))], 1+r.IntN(2)
		}
		if e.Label == apply.LabelNodes { // each instance writes the file at its first start, twice under systemd
			e.Nth = 1 + r.IntN(16)
		}
		s.Events = append(s.Events, e)
	}
	s.addRepeatedFaults()
	s.scales()
	s.addMaintenance()
	s.addSecurityChange()
	s.addProxies()
	s.addOutage()
	s.addLargeDataset()
	s.addRestarts()
	s.addSelfHealing()
	s.sort()
	return s
}

// addSelfHealing gives some schedules zones, and a long absence of one node with short waiting times, so that a
// promotion or a replacement meets the other faults. Schedules whose operator names fixed nodes get no replacements.
func (s *Schedule) addSelfHealing() {
	r := seededRand(s.Seed).source("self-healing")
	if s.Zones = r.IntN(2) == 0; r.IntN(2) == 0 {
		return
	}
	s.PromoteAfter = 10 * time.Second
	if !slices.ContainsFunc([]Kind{Rollback, LoseConsul, ScaleCluster, DrainNode}, s.has) {
		s.ReplaceAfter = 10 * time.Second
	}
	// n1 has the first master of shard 1. It stays off for about as long as a promotion and a replacement take.
	at := 8*time.Second + random(r, 4*time.Second)
	s.Events = append(s.Events, Event{At: at, Kind: PowerOff, Target: "n1", For: 12*time.Second + random(r, 20*time.Second)},
		Event{At: at + random(r, 5*time.Second), Kind: ExpireAgent, Target: "n1"})
	if r.IntN(2) == 0 { // the cluster does not elect a restarted replica
		s.Events = append(s.Events, Event{At: at + random(r, time.Second), Kind: KillRedis, Target: aReplica, Other: "1"})
	}
}

// addRepeatedFaults adds to some schedules two or three faults that hit one shard before it can recover.
func (s *Schedule) addRepeatedFaults() {
	r := seededRand(s.Seed).source("blows")
	if r.IntN(3) != 0 {
		return
	}
	kinds := []Kind{KillRedis, KillRedis, KillRestart, StopRedis, FreezeRedis, PowerOff, PowerOff, Isolate, LoseData, LoseDisk, LoseNodesConf}
	at := 8*time.Second + random(r, 16*time.Second)
	for range 2 + r.IntN(2) {
		s.Events = append(s.Events, Event{At: at, Kind: kinds[r.IntN(len(kinds))], Target: []string{theMaster, aReplica}[r.IntN(2)], Other: "1", For: random(r, 8*time.Second)})
		at += random(r, []time.Duration{50 * time.Millisecond, 2 * time.Second, 6 * time.Second}[r.IntN(3)])
	}
}

func (s Schedule) drawInCluster(r *rand.Rand) Event {
	e := Event{At: 6*time.Second + random(r, clusterEnd-14*time.Second), Kind: drawnInClusters[r.IntN(len(drawnInClusters))], For: 200*time.Millisecond + random(r, 15*time.Second)}
	if r.IntN(5) == 0 { // during bootstrap
		e.At = time.Second + random(r, 4*time.Second)
	}
	two := r.Perm(s.Cluster)
	e.Target, e.Other = "n"+strconv.Itoa(1+two[0]), "n"+strconv.Itoa(1+two[1])
	switch e.Kind {
	case KillRedis, KillRestart, StopRedis, FreezeRedis, PowerOff, Isolate, LoseData, LoseDisk, LoseNodesConf, ReadOnly:
		// Favor shard 1, so that faults accumulate on one shard.
		e.Target, e.Other = []string{theMaster, theMaster, aReplica}[r.IntN(3)], strconv.Itoa(max(1, r.IntN(clusterShards+1)))
	case FreezeLeader, KillCoordinator:
		e.Target = "c" + strconv.Itoa(1+r.IntN(coordinatorCount))
	}
	if e.Kind == KillRestart {
		e.For = []time.Duration{2 * time.Millisecond, 50 * time.Millisecond, 300 * time.Millisecond}[r.IntN(3)]
	}
	if e.Kind == LoseNodesConf && r.IntN(2) == 0 {
		e.For = 0
	}
	return e
}

func (s Schedule) clusterSpec() fleet.Spec {
	g := fleet.GroupSpec{Name: "main", Topology: fleet.Cluster, Shards: clusterShards, Port: 6379, Config: s.persistence()}
	for i := range s.Cluster {
		g.Nodes = append(g.Nodes, "n"+strconv.Itoa(i+1))
	}
	if g.Cluster.NodeTimeout = fleet.Duration(2 * time.Second); s.Evidence {
		g.Cluster.NodeTimeout = fleet.DefaultNodeTimeout
	}
	g.ReplaceAfter, g.ReplaceOntoSurvivors = fleet.Duration(s.ReplaceAfter), s.ReplaceAfter > 0
	if g.PromoteAfter = fleet.Duration(s.PromoteAfter); s.has(LostShard) {
		g.Config["cluster-require-full-coverage"] = []string{"no"}
	}
	spec := fleet.Spec{Groups: []fleet.GroupSpec{g}}
	spec.Fleet.Name = fleetName
	return spec.WithDefaults()
}

// MissingInClusters returns the cluster faults and labels that should have occurred in that many
// seeds but did not.
func (c *Coverage) MissingInClusters(seeds int) (out []string) {
	if seeds < seedsForMost {
		return nil
	}
	kinds := slices.Concat([]Kind{ScaleCluster}, drawnInClusters, outageKinds(), unattendedKinds())
	for _, k := range slices.Compact(slices.Sorted(slices.Values(kinds))) {
		if c.Faults[k] == 0 {
			out = append(out, "fault "+string(k))
		}
	}
	for _, l := range append(ClusterLabels(), moveLabels()...) {
		if c.Labels[string(effect.After)+" "+string(l)] == 0 {
			out = append(out, "label "+string(l))
		}
	}
	return out
}
