package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// lookIn is the timeout for reading back the servers' data.
const lookIn = 5 * time.Second

// awaitWhole waits for the group to recover, and records in c.fault when it did or why it did not.
func (c *course) awaitWhole(ctx context.Context) {
	deadline := c.fault.Healed + c.o.Timeout
	if c.o.Kind == drill.Isolate {
		c.o.Tell("%s is isolated from its peers for %s", c.f.Master.Node, c.o.Cut)
	}
	c.o.Tell("waiting for the group to become healthy")
	for {
		why := "the partition has not ended yet"
		if c.r.Now() >= c.fault.Healed {
			if why = c.missing(ctx); why == "" {
				return
			}
		}
		c.fault.Why = why
		if c.r.Now() > deadline {
			return
		}
		select {
		case <-ctx.Done():
			c.fault.Why = fmt.Sprintf("stopped waiting (%v); %s", ctx.Err(), why)
			return
		case <-time.After(pause):
		}
	}
}

// missing returns why the group has not recovered yet. Otherwise it reads back each server's data,
// records the recovery time and returns "".
func (c *course) missing(ctx context.Context) string {
	if _, last := c.r.Acknowledged(); last < c.fault.Start || c.r.Now()-last > time.Second {
		return "writes are not being acknowledged"
	}
	at := c.r.Now()
	if why := c.unsettled(ctx, ""); why != "" {
		return why
	}
	look, cancel := context.WithTimeout(ctx, lookIn)
	defer cancel()
	if err := c.r.Look(look); err != nil {
		return err.Error()
	}
	c.fault.Whole, c.fault.Why = at, ""
	return ""
}

// unsettled returns why the group has not converged, or "". The voters and agents must agree on the
// master, and all checks must pass. The master must have changed after a switchover, and be on the
// given node unless that is empty.
func (c *course) unsettled(ctx context.Context, master string) string {
	now, is := c.master(ctx)
	switch {
	case !is:
		return "most " + c.voters() + " do not agree on a master"
	case c.o.Kind == drill.Failover && now == c.f.Master.Addr:
		return "the " + c.voters() + " still report the master on " + c.f.Master.Node
	}
	w, err := records.LoadGroup(ctx, c.o.Client, c.o.Fleet, c.o.Group, time.Now())
	if err != nil {
		return err.Error()
	}
	a := assess.Group(w, c.o.Group)
	// Healthy reports may predate the fault.
	if m := c.reported(a); m == nil || m.Addr != now || master != "" && m.Node != master {
		return "the agents do not report the new master yet"
	}
	return c.failing(w, a)
}

// failing describes the first failed check that was not forced.
func (c *course) failing(w fleet.World, a fleet.Assessment) string {
	// After a switchover, co-located masters are not spread again for a minute.
	forced := map[string]bool{cluster.CheckMasters: c.o.Kind == drill.Failover}
	for _, name := range c.o.Force {
		forced[name] = true
	}
	for _, check := range fleetstatus.New(w, []fleet.Assessment{a}).Failed() {
		if !forced[check.Name] {
			return fmt.Sprintf("%s: %s; expected: %s", check.Name, check.Seen, check.Want)
		}
	}
	return ""
}
