//go:build e2e

package units

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/systemd"
)

// refusesToStop checks that when a server refuses SIGTERM because it cannot save, Stop fails at the
// caller's deadline and kills nothing (hazard D2).
func refusesToStop(ctx context.Context, t *testing.T, n *machine.Node) {
	before := machinetest.Unit(ctx, t, n, machinetest.RedisUnit())
	dir := "/var/lib/redfleet/redis-main-6379"
	machinetest.Run(ctx, t, n, "chown", "root:root", dir, dir+"/appendonlydir")
	machinetest.Run(ctx, t, n, "chmod", "755", dir, dir+"/appendonlydir")
	machinetest.RunInside(ctx, t, n, "^TestFleet$")
	if after := machinetest.Unit(ctx, t, n, machinetest.RedisUnit()); after != before {
		t.Errorf("the server was touched: %+v, now %+v", before, after)
	}
	machinetest.Run(ctx, t, n, "chown", "redfleet:redfleet", dir, dir+"/appendonlydir")
	machinetest.Run(ctx, t, n, "chmod", "700", dir, dir+"/appendonlydir")
	// Signal again once the directory is writable (docs/operations/troubleshooting.md).
	machinetest.Run(ctx, t, n, "systemctl", "kill", "--kill-who=main", "--signal=TERM", machinetest.RedisUnit())
	waittest.For(t, waittest.Limit, "the server ends", func() bool {
		return machinetest.Unit(ctx, t, n, machinetest.RedisUnit()).PID != before.PID
	})
}

// stopInside is the part of refusesToStop that runs on the node.
func stopInside(t *testing.T) {
	ctx, s := open(t)
	const id fleet.InstanceID = "redis-main-6379"
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err := s.Stop(short, id)
	if !errors.Is(err, systemd.ErrStillRunning) || !strings.Contains(err.Error(), "nothing was killed") {
		t.Errorf("stop: %v", err)
	}
	if st := status(ctx, t, s, id); st.State != fleet.UnitActive || st.PID == 0 {
		t.Errorf("status: %+v", st)
	}
}
