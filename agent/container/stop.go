package container

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/process"
)

const (
	// stopRetry is the interval between SIGTERMs. Redis refuses to exit while it cannot save its data (hazard D2) or
	// writes its first AOF, and does not try again automatically.
	stopRetry = time.Second
	// failoverDelay keeps the sentinel and the agent running after a master stopped without a switchover, so that the
	// failover that the agent requests can complete.
	failoverDelay = 1500 * time.Millisecond
	// reportDelay lets the agent report that the instances have exited.
	reportDelay = 200 * time.Millisecond
)

// stopInstances stops the servers, each after its switchover unless o.Wait is 0, and then the sentinels. It never kills
// an instance: the container runtime does that when its grace period ends.
//
// No server waits for another one here. A replica stops immediately, which ends the wait of a master that is stopping
// in another container.
func stopInstances(ctx context.Context, o Options) error {
	units := process.New(state.RunDir(o.Config.StateDir), o.Log)
	defer func() { _ = units.Close() }()
	ids, err := units.List()
	if err != nil {
		return err
	}
	errs := make([]error, len(ids))
	for _, kind := range []fleet.Kind{fleet.KindRedis, fleet.KindSentinel} {
		var all sync.WaitGroup
		var stopped, asMaster atomic.Bool
		for i, id := range ids {
			if k, _, _, _ := id.Parts(); k != kind {
				continue
			}
			if status, err := units.Status(ctx, id); err == nil && status.State != fleet.UnitActive {
				continue
			}
			stopped.Store(true)
			all.Go(func() {
				if kind == fleet.KindRedis && o.Wait > 0 && !yield(ctx, o, id) {
					asMaster.Store(true)
				}
				errs[i] = stopUnit(ctx, units, id)
			})
		}
		all.Wait()
		if asMaster.Load() {
			time.Sleep(failoverDelay)
		} else if stopped.Load() {
			time.Sleep(reportDelay)
		}
	}
	return errors.Join(errs...)
}

// yield waits for a server's switchover, and returns false if it may still be a master.
func yield(ctx context.Context, o Options, id fleet.InstanceID) bool {
	result, err := boot.Yield(ctx, boot.Options{Config: o.Config, Instance: id, Wait: o.Wait, Stops: true})
	if err != nil {
		o.Log.WithError(err).Warnf("stopping %s without a switchover", id)
		return false
	}
	o.Log.Infof("stopping %s: %s", id, result)
	return true
}

func stopUnit(ctx context.Context, units *process.Supervisor, id fleet.InstanceID) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, stopRetry)
		err := units.Stop(attempt, id)
		cancel()
		if !errors.Is(err, process.ErrStillRunning) {
			return err
		}
	}
}
