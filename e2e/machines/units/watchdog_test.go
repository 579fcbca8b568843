//go:build e2e

package units

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	agentUnit       = "redfleet-agent.service"
	coordinatorUnit = "redfleet-coordinator.service"
)

// shortWatchdog lowers the watchdog timeout from the shipped 30 s.
func shortWatchdog(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	t.Helper()
	f.Each(t, f.Nodes, func(n *machine.Node) error {
		for _, unit := range []string{agentUnit, coordinatorUnit} {
			text := "[Service]\nWatchdogSec=8s\nTimeoutAbortSec=3s\n"
			if err := n.PutFile(ctx, "/etc/systemd/system/"+unit+".d/50-test.conf", []byte(text), 0o644); err != nil {
				return err
			}
		}
		return machinetest.Try(ctx, n, "systemctl", "daemon-reload")
	})
}

// statusText checks each daemon's StatusText. It polls, because the text reflects the last pass and
// may be stale.
func statusText(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	output := func(n *machine.Node, unit string) string {
		return machinetest.Systemctl(ctx, n, "show", "--property=StatusText", unit)
	}
	var agents, coordinators []string
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the agents report %q, the coordinators %q", agents, coordinators)
		}
	})
	waittest.For(t, waittest.Limit, "every daemon reports how it is, one coordinator that it leads", func() bool {
		agents, coordinators = nil, nil
		leads, good := 0, true
		for _, n := range f.Nodes {
			agent, coordinator := output(n, agentUnit), output(n, coordinatorUnit)
			agents, coordinators = append(agents, agent), append(coordinators, coordinator)
			good = good && strings.Contains(agent, "2 of 2 instances running")
			if strings.Contains(coordinator, "leader, 1 of 1 groups serving") {
				leads++
			} else if !strings.Contains(coordinator, "waiting for the lease") {
				good = false
			}
		}
		return good && leads == 1
	})
}

// watchdog checks that systemd restarts a killed, frozen or hung agent and a frozen coordinator,
// without affecting instances.
func watchdog(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	instances := f.Runs(ctx, t)
	before := map[*machine.Node]machinetest.Instance{}
	for _, n := range f.Nodes {
		before[n] = machinetest.Unit(ctx, t, n, agentUnit)
	}
	coordinators := []machinetest.Instance{
		machinetest.Unit(ctx, t, f.Nodes[0], coordinatorUnit), machinetest.Unit(ctx, t, f.Nodes[1], coordinatorUnit),
	}
	signal(ctx, t, f.Nodes[0], "KILL", before[f.Nodes[0]])
	signal(ctx, t, f.Nodes[1], "STOP", before[f.Nodes[1]])
	signal(ctx, t, f.Nodes[0], "STOP", coordinators[0])
	release := hang(ctx, t, f.Nodes[2])
	awaitNewPID(ctx, t, f.Nodes[0], before[f.Nodes[0]])
	awaitNewPID(ctx, t, f.Nodes[1], before[f.Nodes[1]])
	awaitNewPID(ctx, t, f.Nodes[2], before[f.Nodes[2]])
	awaitNewPID(ctx, t, f.Nodes[0], coordinators[0])
	release()
	for i, unit := range map[int]string{1: agentUnit, 2: agentUnit, 0: coordinatorUnit} {
		if journal, err := f.Nodes[i].Journal(ctx, unit); err != nil || !strings.Contains(journal, "Watchdog timeout") {
			t.Errorf("%s of %s was not restarted by the watchdog: %v", unit, f.Nodes[i].Name, err)
		}
	}
	// Control: the healthy coordinator was not restarted.
	if now := machinetest.Unit(ctx, t, f.Nodes[1], coordinatorUnit); now != coordinators[1] {
		t.Errorf("the coordinator of %s was restarted without need: %+v, now %+v", f.Nodes[1].Name, coordinators[1], now)
	}
	f.WaitServing(ctx, t)
	machinetest.SameRuns(t, instances, f.Runs(ctx, t))
}

func signal(ctx context.Context, t *testing.T, n *machine.Node, name string, unit machinetest.Instance) {
	t.Helper()
	machinetest.Run(ctx, t, n, "kill", "-"+name, strconv.Itoa(unit.PID))
}

// hang blocks the agent's loop by replacing a file that it reads on each pass with a FIFO. release
// restores the file.
func hang(ctx context.Context, t *testing.T, n *machine.Node) (release func()) {
	t.Helper()
	const script = `cd /var/lib/redfleet/state/instances && cp redis-main-6379.json /root/kept && mkfifo pipe && mv pipe redis-main-6379.json`
	machinetest.Run(ctx, t, n, "/bin/sh", "-c", script)
	return func() {
		machinetest.Run(ctx, t, n, "mv", "/root/kept", "/var/lib/redfleet/state/instances/redis-main-6379.json")
		waittest.For(t, waittest.Limit, "the agent of "+n.Name+" works again", func() bool {
			return machinetest.Try(ctx, n, "systemctl", "is-active", agentUnit) == nil
		})
	}
}

// awaitNewPID waits until the unit has a new PID.
func awaitNewPID(ctx context.Context, t *testing.T, n *machine.Node, before machinetest.Instance) {
	t.Helper()
	start := time.Now()
	waittest.For(t, waittest.Limit, before.Unit+" of "+n.Name+" is restarted", func() bool {
		now := machinetest.Unit(ctx, t, n, before.Unit)
		return now.PID != 0 && now.PID != before.PID
	})
	t.Logf("%s of %s was restarted, seen after %.1f s", before.Unit, n.Name, time.Since(start).Seconds())
}
