package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// ScaleCluster runs `redfleet cluster scale` with the shard count in Target and the throttle in
// Other. A three-node cluster gains a fourth node.
const ScaleCluster Kind = "scale-cluster"

// moveLabels returns the labels of a key-by-key slot migration.
func moveLabels() []effect.Label {
	return []effect.Label{clusterjobs.LabelSlotImport, clusterjobs.LabelSlotExport, clusterjobs.LabelSlotKeys, clusterjobs.LabelSlotTake, clusterjobs.LabelSlotGive}
}

// scales adds a fourth shard, its removal and migration faults to some schedules. It skips
// schedules in which Consul loses the spec, because the operator can reapply only the initial one.
func (s *Schedule) scales() {
	r := seededRand(s.Seed).source("scales")
	if r.IntN(3) != 0 || s.has(Rollback) || s.has(LoseConsul) {
		return
	}
	out := Event{At: 8*time.Second + random(r, 8*time.Second), Kind: ScaleCluster, Target: "4", Other: []string{"0", "20"}[r.IntN(2)], For: 15 * time.Second}
	s.Events = append(s.Events, out)
	if back := out; r.IntN(2) == 0 {
		back.At, back.Target = out.At+2*time.Second+random(r, 10*time.Second), "3"
		s.Events = append(s.Events, back)
	}
	for range 1 + r.IntN(2) {
		s.Events = append(s.Events, drawInMove(r))
	}
}

func drawInMove(r *rand.Rand) Event {
	labels := append(moveLabels(), coordinator.LabelRequest)
	kinds := []Kind{KillSelf, FreezeSelf, ExpireLease, KillRedis, KillRedis, KillRestart, StopRedis, FreezeRedis, PowerOff, Isolate, LoseDisk}
	e := Event{Label: labels[r.IntN(len(labels))], Point: []effect.Point{effect.Before, effect.After}[r.IntN(2)], Nth: 1 + r.IntN(20),
		Kind: kinds[r.IntN(len(kinds))], Target: []string{theSource, theTarget}[r.IntN(2)], For: 200*time.Millisecond + random(r, 12*time.Second)}
	switch e.Kind {
	case KillSelf, ExpireLease:
		e.Target, e.For = "self", 0
	case FreezeSelf: // often longer than its lease
		e.Target, e.For = "self", 3*e.For
	case KillRestart:
		e.For = 50 * time.Millisecond
	}
	return e
}

// scale returns the command that resizes the cluster.
func (w *World) scale(e Event) requestFunc {
	return func(now fleet.State, id string) (fleet.Operation, *fleet.SpecRecord, error) {
		op := operation.New(id, operatorName, time.Now(), fleet.OperationScale, []string{"main"})
		if now.Spec == nil {
			return op, nil, errors.New("there is no spec")
		}
		rec := *now.Spec
		rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
		g := &rec.Spec.Groups[0]
		g.Nodes = nil
		for _, n := range w.nodes {
			g.Nodes = append(g.Nodes, n.name)
		}
		g.Shards, _ = strconv.Atoi(e.Target)
		op.Cluster.KeysPerSecond, _ = strconv.Atoi(e.Other)
		if refused := scaling.Scale(now, *g).Refused; len(refused) > 0 {
			return op, nil, errors.New(strings.Join(refused, "; "))
		}
		return op, &rec, nil
	}
}

// whyNotScaled describes how the cluster's size differs from the spec, or returns "".
func (w *World) whyNotScaled() string {
	now, _ := w.records()
	if now.Spec == nil {
		return "there is no spec"
	}
	if members, want := w.clusterMembers(), now.Spec.Spec.Groups[0].Shards; len(members) != want*clusterCopies {
		return "it has " + strconv.Itoa(len(members)) + " members, for " + strconv.Itoa(want) + " shards"
	}
	return ""
}
