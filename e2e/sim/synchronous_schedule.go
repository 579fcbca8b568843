package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// InSynchronous selects the seeds of NewSynchronousSchedule.
const InSynchronous = "synchronous"

// synchronousBegin is when a group has formed and the faults begin. Its agents poll often, so runs are kept short.
const synchronousBegin = 3 * time.Second

// shortestRollback is how far a disk must go back for sampled positions to show it (docs/reference/limits.md).
const shortestRollback = 4 * time.Second

// These and inSyncLabels repeat the labels of agent/synchronous. The coverage check notices a changed one.
const (
	labelStore effect.Label = "agent: store the in-sync record"
	labelRole  effect.Label = "agent: apply the role from the in-sync record"
)

func inSyncLabels() []effect.Label {
	return []effect.Label{
		labelStore, "agent: change the in-sync record", labelRole,
		"agent: publish the in-sync note", "agent: announce the master to a passive sentinel",
	}
}

// synchronousFaults returns the timed faults that spare the disks, weighted by repetition.
func synchronousFaults() []Kind {
	return []Kind{
		KillRedis, KillRedis, KillRestart, StopRedis, FreezeRedis, FreezeRedis, FreezeHost, PowerOff, PowerOff, PowerOffAll,
		ShutDown, Cut, CutOneWay, Isolate, Isolate, Slow, KillAgent, FreezeAgent, StopAgent, KillSentinel, KillProxy,
		FreezeProxy, ConsulRefused, ConsulLost, ConsulMute, ConsulLate, ConsulAll, RejectWrites, RejectWrites, Overflow,
		RewriteAOF, Publish, RestartRedis,
	}
}

func synchronousCommands() []Kind {
	return []Kind{MoveMaster, MoveMaster, MoveMaster, RollOut, Upgrade, DrainNode, ReplaceNode, RotatePassword}
}

func wipes() []Kind { return []Kind{LoseDisk, LoseData, WipeData} }

func diskRollbacks() []Kind { return []Kind{RollBackData, RollBackDisk} }

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// NewSynchronousSchedule generates the schedule of a synchronous group with two proxies.
func NewSynchronousSchedule(seed uint64) Schedule {
	r := seededRand(seed).source("synchronous")
	s := Schedule{
		Seed: seed, Synchronous: nodeCount, Plain: r.IntN(4) == 0, Persist: true, Evidence: true,
		Proxy: oneOf(r, ownHost, "n1", "n2"), SaveTime: time.Millisecond + random(r, 400*time.Millisecond),
		SocketBuffer: oneOf(r, 0, outageSocketBuffer),
		Events:       []Event{{At: random(r, 100*time.Millisecond), Kind: Apply, Target: "main"}},
	}
	if r.IntN(10) != 0 { // a slow network widens the races, and makes polls fewer
		s.Latency = 6*time.Millisecond + random(r, 6*time.Millisecond)
	}
	if seededRand(seed).source("lost after").IntN(3) == 0 { // otherwise no frozen master is replaced within a run
		s.LostAfter = time.Second
	}
	s.addLargeDataset()
	switch shape := r.IntN(25); {
	case shape == 19:
		s.addHangOrSlowCommand(r)
	case shape == 20:
		s.addStalls(r)
	case shape > 20:
		s.addPlannedRestart(r)
		s.addOverlappingFaults(r, r.IntN(2))
	case shape < 9:
		s.addPowerCut(r)
		s.addOverlappingFaults(r, r.IntN(2))
	case shape < 10:
		s.addRestoreBelowLevel(r)
	case shape < 13:
		s.addCommand(r)
		s.addOverlappingFaults(r, 1+r.IntN(2))
	case shape == 14:
		s.addLostRecord(r)
	default:
		if shape == 13 {
			s.Synchronous = 5
		}
		s.addOverlappingFaults(r, 2+r.IntN(4))
		s.addDataLoss(r)
	}
	s.addSynchronousPreferredMaster()
	for _, e := range s.Events {
		s.Until = max(s.Until, e.At+e.For+time.Millisecond)
	}
	s.sort()
	return s
}

func (s *Schedule) add(at time.Duration, kind Kind, target string, lasts time.Duration) {
	s.Events = append(s.Events, Event{At: at, Kind: kind, Target: target, For: lasts})
}

// drawFault returns an event of this kind on a random node, within 3 s of the first fault.
func (s *Schedule) drawFault(r *rand.Rand, kind Kind) Event {
	nodes := r.Perm(s.Synchronous)
	e := Event{
		At: synchronousBegin + random(r, 3*time.Second), Kind: kind,
		Target: "n" + strconv.Itoa(nodes[0]+1), Other: "n" + strconv.Itoa(nodes[1]+1),
		For: 10*time.Millisecond + random(r, oneOf(r, time.Second, 2*time.Second, 4*time.Second)),
	}
	needsName := slices.Contains([]Kind{KillAgent, FreezeAgent, DrainNode, ReplaceNode}, kind)
	if kind == Overflow || !needsName && r.IntN(3) == 0 {
		e.Target = "master"
	}
	return e
}

// addOverlappingFaults adds count timed faults, and some that interrupt the agents' response to them.
func (s *Schedule) addOverlappingFaults(r *rand.Rand, count int) {
	for range count {
		s.Events = append(s.Events, s.drawFault(r, oneOf(r, synchronousFaults()...)))
		if r.IntN(2) == 0 {
			e := s.drawFault(r, oneOf(r, KillSelf, FreezeSelf, KillRedis, PowerOff, Isolate, ConsulMute, ConsulLate))
			e.At, e.Target = 0, oneOf(r, "self", "self", e.Target)
			e.Label, e.Point, e.Nth = oneOf(r, inSyncLabels()...), oneOf(r, effect.Before, effect.After), 1+r.IntN(5)
			s.Events = append(s.Events, e)
		}
	}
}

// addDataLoss may wipe disks and restore Consul while other nodes run.
func (s *Schedule) addDataLoss(r *rand.Rand) {
	for _, kind := range []Kind{LoseDisk, LoseData, Rollback} {
		if r.IntN(4) == 0 {
			s.Events = append(s.Events, s.drawFault(r, kind))
		}
	}
}

func (s *Schedule) addCommand(r *rand.Rand) {
	e := s.drawFault(r, oneOf(r, synchronousCommands()...))
	e.At, e.Other, e.For = synchronousBegin+random(r, time.Second), "", 5*time.Second
	switch e.Kind {
	case MoveMaster:
		e.Target = "master"
	case ReplaceNode:
		e.Other = spare
	case RotatePassword:
		e.Target = ""
	}
	s.Events = append(s.Events, e)
}

// addPlannedRestart restarts a server. If another one is down, it cannot leave the set, and stays in the barrier.
// It then stops about 3 s late, and fails again around the time of its first new writes.
func (s *Schedule) addPlannedRestart(r *rand.Rand) {
	roles, order, at := outageTargets(), r.Perm(nodeCount), synchronousBegin+random(r, time.Second)
	if r.IntN(2) == 0 {
		s.add(at, PowerOff, roles[order[1]], 11*time.Second)
		at += 1500 * time.Millisecond
		s.add(at+4*time.Second+random(r, 4*time.Second), oneOf(r, KillRedis, PowerOff), roles[order[0]], 200*time.Millisecond)
	}
	s.addInterruptedRestart(r, at, roles[order[0]])
}

// addPowerCut lets the copies or their recorded positions diverge, cuts the power of all nodes, and starts one of them
// late. One disk may return empty or rolled back. Consul is restored only with an empty one: if both went back to the
// same moment, two nodes could not tell that from a power cut at that moment.
func (s *Schedule) addPowerCut(r *rand.Rand) {
	roles := outageTargets()
	r.Shuffle(len(roles), func(i, j int) { roles[i], roles[j] = roles[j], roles[i] })
	victim, behind, late := roles[0], roles[1], oneOf(r, roles[2], roles[2], roles[2], oneOf(r, roles...))
	begin := synchronousBegin + random(r, 500*time.Millisecond)
	span := 2*time.Second + random(r, 2*time.Second)
	fault := oneOf(r, "", LoseDisk, LoseDisk, LoseData, WipeData, RollBackData, RollBackData, RollBackDisk, RollBackDisk)
	rollsBack := slices.Contains(diskRollbacks(), fault)
	if rollsBack {
		span += shortestRollback
	}
	cut := begin + span
	if r.IntN(2) == 0 {
		s.add(begin-time.Microsecond, Publish, "", span)
	}
	for range 1 + r.IntN(2) {
		at := begin + random(r, span/2)
		kind := oneOf(r, StopAgent, StopAgent, Isolate, FreezeRedis, KillRedis, RejectWrites, RewriteAOF, Overflow)
		s.add(at, kind, oneOf(r, behind, behind, oneOf(r, roles...)), cut-at+20*time.Millisecond+random(r, time.Millisecond))
	}
	for _, role := range roles {
		kind, lasts := PowerOff, 300*time.Millisecond+random(r, 700*time.Millisecond)
		if role == victim && (fault == LoseDisk || fault == LoseData) { // these cut the power themselves
			kind = fault
		}
		if role == late {
			lasts += 2*time.Second + random(r, 3*time.Second)
		}
		s.add(cut+random(r, 10*time.Millisecond), kind, role, lasts)
	}
	if rollsBack || fault == WipeData {
		s.add(cut+100*time.Millisecond, fault, victim, 0)
	}
	if rollsBack {
		s.add(begin+random(r, span-shortestRollback), CopyDisk, victim, 0)
	} else if r.IntN(2) == 0 {
		s.add(begin, Rollback, "", span+200*time.Millisecond)
	}
}

// addLostRecord lets one server leave the set, and then leaves it alone with an empty one and a Consul from before that.
func (s *Schedule) addLostRecord(r *rand.Rand) {
	roles, order := outageTargets(), r.Perm(nodeCount)
	span := 3*time.Second + random(r, 2*time.Second)
	cut := synchronousBegin + span
	s.add(synchronousBegin, Rollback, "", span+200*time.Millisecond)
	s.add(synchronousBegin+random(r, time.Second), PowerOff, roles[order[0]], span)
	s.add(cut, PowerOff, roles[order[1]], 5*time.Second+random(r, 3*time.Second))
	s.add(cut+random(r, 10*time.Millisecond), LoseDisk, roles[order[2]], 300*time.Millisecond+random(r, 700*time.Millisecond))
}

// addRestoreBelowLevel restores Consul to before the group became synchronous, restarts the proxies, and then cuts the
// master off from its replicas.
func (s *Schedule) addRestoreBelowLevel(r *rand.Rand) {
	span := 2*time.Second + random(r, time.Second)
	restart := synchronousBegin + span + random(r, 300*time.Millisecond)
	s.add(synchronousBegin, Rollback, "", span)
	s.add(synchronousBegin+time.Millisecond, RaiseLevel, "", 3*time.Second)
	for _, coordinator := range []string{"c1", "c2"} { // which would repair the route at once
		s.add(synchronousBegin+span-10*time.Millisecond, ConsulRefused, coordinator, 2*time.Second+random(r, 3*time.Second))
	}
	s.add(restart, oneOf(r, KillProxy, ReplaceProxy), "", 0)
	s.add(restart+1500*time.Millisecond+random(r, time.Second), Isolate, "master", 3*time.Second)
}

// MissingInSynchronous returns the events and labels that should have occurred in that many seeds but did not.
func (c *Coverage) MissingInSynchronous(seeds int) (missing []string) {
	if seeds < seedsForMost {
		return nil
	}
	restores := []Kind{Rollback, RaiseLevel, ReplaceProxy}
	for _, kind := range slices.Concat(synchronousFaults(), synchronousCommands(), wipes(), diskRollbacks(), restores) {
		if c.Faults[kind] == 0 {
			missing = append(missing, "fault "+string(kind))
		}
	}
	for _, l := range append(inSyncLabels(), apply.LabelFinal, apply.LabelTune) {
		if c.Labels[string(effect.After)+" "+string(l)] == 0 {
			missing = append(missing, "label "+string(l))
		}
	}
	return slices.Compact(missing)
}
