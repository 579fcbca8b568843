//go:build integration || long

package sentinels

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/process"
	"github.com/redfleet/redfleet/systemd"
)

// origin stands in for systemd on one node. It runs the manually configured server and sentinel, and moves each
// once it has stopped.
type origin struct {
	config    specfile.AgentConfig
	processes *process.Supervisor
	units     []systemd.Unit
	// goals holds the fleet.InstanceGoal of each unit that gives way, and masked the masked units.
	goals, masked sync.Map
}

// buildManually starts a node's server and sentinel, with their master on n1.
func (r rig) buildManually(node int, password, sentinelPassword string) *origin {
	root, host := filepath.Join(r.Dir, fmt.Sprint("manual", node)), r.Host(node)
	o := &origin{config: r.AgentConfig(node), processes: process.New(filepath.Join(root, "run"), r.Logger("origin"))}
	r.t.Cleanup(func() {
		for _, u := range o.units {
			_ = o.processes.Kill(context.WithoutCancel(r.t.Context()), fleet.InstanceID(u.Name))
		}
		_ = o.processes.Close()
	})
	errtest.Must(r.t, os.MkdirAll(o.config.DataDir, 0o700)) // as the package does
	binary, err := exec.LookPath("redis-server")
	errtest.Must(r.t, err)
	start := func(name, text string, flags ...string) {
		dir := filepath.Join(root, name)
		conf := filepath.Join(dir, name+".conf")
		errtest.Must(r.t, os.MkdirAll(dir, 0o700))
		errtest.Must(r.t, os.WriteFile(conf, fmt.Appendf(nil, "bind %s\ndir %s\n%s", host, dir, text), 0o600))
		argv := append([]string{binary, conf}, flags...)
		o.units = append(o.units, systemd.Unit{Name: name, Fragment: "/usr/lib/systemd/system/" + name, Enabled: true, Argv: argv})
		unit := fleet.Unit{Name: fleet.InstanceID(name), Argv: argv, Dir: dir, Log: filepath.Join(root, name+".log")}
		errtest.Must(r.t, o.processes.Start(r.t.Context(), unit))
	}
	server := fmt.Sprintf("port 6379\nrequirepass %s\nmasterauth %[1]s\nreplica-announce-ip %s\nrepl-diskless-sync-delay 0\n",
		password, host)
	if node > 1 {
		server += "replicaof " + r.Host(1) + " 6379\n"
	}
	start("redis-server.service", server)
	start("redis-sentinel.service", fmt.Sprintf(`port 26379
requirepass %s
sentinel announce-ip %s
sentinel monitor main %s 6379 2
sentinel auth-pass main %s
sentinel known-replica main %s 6379
sentinel known-replica main %s 6379
`, sentinelPassword, host, r.Host(1), password, r.Host(2), r.Host(3)), "--sentinel")
	return o
}

// startAgent starts an agent that sees o's units. Only an agent that is configured for systemd surveys units, and only
// one that is not starts servers without systemd's boot fence.
func (r rig) startAgent(node int, o *origin, surveys bool) {
	r.Agents[node] = r.StartAgent(node, func(options *agent.Options) {
		options.Outside.Supervisor = supervisor{r.Units(node), o}
		if surveys {
			options.Config.Supervisor, options.Outside.Units = specfile.SupervisorSystemd, o.list
			options.Outside.Preflight = func(context.Context, fleet.Goal) preflight.Document { return preflight.Document{} }
		}
	})
}

type supervisor struct {
	*process.Supervisor
	*origin
}

func (o *origin) list(ctx context.Context, _ ...string) (units []systemd.Unit, err error) {
	for _, u := range o.units {
		f, err := o.Foreign(ctx, u.Name)
		if err != nil {
			return nil, err
		}
		u.Running, u.Masked = f.Status.State == fleet.UnitActive, f.Masked
		units = append(units, u)
	}
	return units, nil
}

func (o *origin) Foreign(ctx context.Context, unit string) (f systemd.Foreign, err error) {
	_, f.GivesWay = o.goals.Load(unit)
	_, f.Masked = o.masked.Load(unit)
	f.Status, err = o.processes.Status(ctx, fleet.InstanceID(unit))
	return f, err
}

func (o *origin) GiveWay(_ context.Context, g fleet.InstanceGoal, _ string) error {
	o.goals.Store(g.Adopted.Unit, g)
	return nil
}

// Nudge moves the instance's files. The agent then starts it like any stopped instance.
func (o *origin) Nudge(ctx context.Context, unit string) error {
	store, err := state.OpenExisting(o.config.StateDir)
	if err != nil {
		return err
	}
	stored, _ := o.goals.Load(unit)
	goal, _ := stored.(fleet.InstanceGoal)
	applier := apply.Applier{Node: o.config.Node, DataDir: o.config.DataDir, Store: store, Effects: effect.New(nil)}
	return applier.TakeOver(ctx, apply.Target{Goal: goal})
}

func (o *origin) MaskOrigin(_ context.Context, unit string) error {
	o.masked.Store(unit, true)
	return nil
}
