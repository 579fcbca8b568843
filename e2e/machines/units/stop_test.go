//go:build e2e

package units

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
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

// TestStopOutlastsTheDefaultTimeout stops two replicas whose saves take longer than TimeoutStopSec. The first has the
// drop-in of an earlier release, and the second an operator's timeout.
func TestStopOutlastsTheDefaultTimeout(t *testing.T) {
	t.Parallel()
	ctx := machinetest.Context(t, 10*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{})
	f.Install(ctx, t)
	f.Join(ctx, t)
	f.Apply(ctx, t, f.Spec(longDownAfter))
	f.WaitServing(ctx, t)
	master, unit := f.Master(ctx, t), machinetest.RedisUnit()
	password := f.Password(ctx, t)
	values := map[string]string{}
	for range 4000 {
		values[rand.Text()] = rand.Text()
	}
	errtest.Must(t, f.Connect(t, master, fleet.DefaultPort, password).MSet(ctx, values).Err())
	f.WaitReplicated(ctx, t)

	replicas, dropIns := f.Others(master), "/etc/systemd/system/"+strings.TrimSuffix(unit, ".service")+".service.d/"
	machinetest.Shell(ctx, t, replicas[0], "sed -i -e '/ terminate /d' -e /^NotifyAccess/d "+dropIns+"10-redfleet.conf; "+
		"systemctl daemon-reload; systemctl restart redfleet-agent")
	machinetest.Shell(ctx, t, replicas[1], "(echo [Service]; echo TimeoutStopSec=20s) >"+dropIns+"50-local.conf; "+
		"systemctl daemon-reload")
	for _, n := range replicas {
		errtest.Must(t, f.Connect(t, n, fleet.DefaultPort, password).ConfigSet(ctx, "rdb-key-save-delay", "40000").Err())
		machinetest.Shell(ctx, t, n, "systemctl stop redfleet-agent; systemctl stop --no-block "+unit)
	}
	for i, want := range []string{"success", "timeout"} {
		machinetest.Run(ctx, t, replicas[i], "systemctl", "stop", unit)
		got := machinetest.Shell(ctx, t, replicas[i], "systemctl show --value --property=Result "+unit)
		if strings.TrimSpace(got) != want {
			t.Errorf("the stop on %s ended with %q, want %s", replicas[i].Name, got, want)
		}
	}
}
