package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Operator commands that cause a switchover.
const (
	// MoveMaster is `redfleet failover`.
	MoveMaster Kind = "failover"
	// LeaveMaster is `redfleet node remove --failover` of the master's node.
	LeaveMaster Kind = "node-remove-failover"
)

// addSwitchovers adds switchovers, and faults during them, to some schedules. It usually removes the other
// faults, because an unhealthy group refuses a switchover.
func (s *Schedule) addSwitchovers() {
	r := seededRand(s.Seed).source("planned")
	if !s.Evidence || r.IntN(3) != 0 { // without Evidence, down-after is too short
		return
	}
	if r.IntN(4) != 0 {
		s.Events = slices.DeleteFunc(s.Events, func(e Event) bool { return e.Kind != Apply })
	}
	first := Event{At: 8*time.Second + random(r, 14*time.Second), Kind: MoveMaster, Target: "master", For: 15 * time.Second}
	if r.IntN(3) == 0 {
		first.Kind = LeaveMaster
	}
	s.Events = append(s.Events, first)
	if r.IntN(3) == 0 {
		next := first
		next.At, next.Kind = first.At+random(r, 8*time.Second), MoveMaster
		s.Events = append(s.Events, next)
	}
	s.addSwitchoverFaults(r)
}

// addSwitchoverFaults adds up to two faults at the steps of the first switchover.
func (s *Schedule) addSwitchoverFaults(r *rand.Rand) {
	kinds := []Kind{KillSelf, KillSelf, FreezeSelf, KillSentinel, KillRedis, FreezeRedis, PowerOff, ExpireLease}
	for range r.IntN(3) {
		all := switchover.Labels()
		e := Event{Label: all[r.IntN(len(all))], Point: effect.Before, Nth: 1, Kind: kinds[r.IntN(len(kinds))], Target: "self"}
		if r.IntN(2) == 0 {
			e.Point = effect.After
		}
		switch e.Kind {
		case KillSentinel, KillRedis, FreezeRedis, PowerOff:
			e.Target = "n" + strconv.Itoa(1+r.IntN(nodeCount))
		}
		if e.Kind == FreezeSelf || e.Kind == PowerOff || e.Kind == FreezeRedis {
			e.For = 100*time.Millisecond + random(r, 15*time.Second)
		}
		s.Events = append(s.Events, e)
	}
}

// moveMaster retries a switchover until it completes or e.For has passed.
func (w *World) moveMaster(e Event) {
	for again, until := 0, w.now()+e.For; w.now() < until && w.checker.ctx.Err() == nil; again++ {
		why, err := w.requestFailover(w.nodeOf(e, nil).name)
		if err == nil && why == "" {
			w.cover.fault(e.Kind)
			w.trace("fault", "%s", e)
			return
		}
		w.trace(operatorName, "%s: %s %v", e, why, err)
		pause(w.checker.ctx, w.random.between(time.Second, 2*time.Second, "operator", e.String(), fmt.Sprint(again)))
	}
}

// requestFailover requests a switchover and waits up to a minute for the result.
func (w *World) requestFailover(from string) (refused string, err error) {
	ctx, cancel := context.WithTimeout(w.checker.ctx, time.Minute)
	defer cancel()
	p, client, err := w.command(ctx)
	if err != nil {
		return "", err
	}
	defer p.kill()
	defer client.Close()
	id, err := ulid.New(ulid.Timestamp(time.Now()), &p.stream)
	if err != nil {
		return "", err
	}
	op := operation.New(id.String(), operatorName, time.Now(), fleet.OperationFailover, []string{"main"})
	op.Node, op.Within = from, fleet.Duration(30*time.Second)
	created, err := records.Encode(op)
	if err != nil {
		return "", err
	}
	if _, err := client.Txn(ctx, consul.Create(keys.Operation(op.ID), created)); err != nil {
		return "", err
	}
	for ctx.Err() == nil {
		pause(ctx, time.Second)
		entry, found, err := client.Get(ctx, keys.Operation(op.ID))
		if err != nil || !found {
			return "Consul lost the request", err
		}
		if op, err = records.Decode[fleet.Operation](entry.Key, entry.Value); err != nil {
			return "", err
		}
		if op.Phase == fleet.OperationDone {
			w.cover.rule(fmt.Sprintf("planned failover: refused %t", op.Refused))
			if op.Refused {
				return op.Outcome, nil
			}
			return "", nil
		}
	}
	return "it was not waited for any longer", nil
}
