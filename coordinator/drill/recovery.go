package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// readBackTimeout is the timeout for reading back the servers' data.
const readBackTimeout = 5 * time.Second

// awaitRecovery waits for the group to recover, and records in c.fault when it did or why it did not.
func (c *drillRun) awaitRecovery(ctx context.Context) {
	deadline := c.fault.Healed + c.o.Timeout
	if c.o.Kind == drill.Isolate {
		c.o.Tell("%s is isolated from its peers for %s", c.f.Master.Node, c.o.Cut)
	}
	c.o.Tell("waiting for the group to become healthy")
	for {
		why := "the partition has not ended yet"
		if c.r.Now() >= c.fault.Healed {
			if why = c.whyNotRecovered(ctx); why == "" {
				return
			}
		}
		c.fault.Why = why
		if c.r.Now() > deadline {
			return
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			c.fault.Why = fmt.Sprintf("stopped waiting (%v); %s", err, why)
			return
		}
	}
}

// whyNotRecovered returns why the group has not recovered yet. Otherwise it reads back each server's data,
// records the recovery time and returns "".
func (c *drillRun) whyNotRecovered(ctx context.Context) string {
	if _, last := c.r.Acknowledged(); last < c.fault.Start || c.r.Now()-last > time.Second {
		return "writes are not being acknowledged"
	}
	at := c.r.Now()
	if why := c.group.Unsettled(ctx, ""); why != "" {
		return why
	}
	look, cancel := context.WithTimeout(ctx, readBackTimeout)
	defer cancel()
	if err := c.r.ReadBack(look); err != nil {
		return err.Error()
	}
	c.fault.Whole, c.fault.Why = at, ""
	return ""
}
