package agent

import (
	"context"
	"os"
	"slices"

	"github.com/redfleet/redfleet/agent/binaries"
	"github.com/redfleet/redfleet/agent/blocked"
	"github.com/redfleet/redfleet/agent/credentials"
	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/agent/endpoints"
	"github.com/redfleet/redfleet/agent/engines"
	"github.com/redfleet/redfleet/agent/events"
	"github.com/redfleet/redfleet/agent/logs"
	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/agent/progress"
	"github.com/redfleet/redfleet/agent/secrets"
	"github.com/redfleet/redfleet/agent/settings"
	"github.com/redfleet/redfleet/agent/trace"
	"github.com/redfleet/redfleet/agent/watch"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// duties holds the parts of the agent that change no role. Each owns its state, and can use only what setUpDuties gives it.
// Only the main loop may call them, unless their type says otherwise.
type duties struct {
	secrets      secrets.Cache
	engines      engines.Inventory
	logs         logs.Reader
	users        credentials.UserChecker
	certificates credentials.CertificateRenewer
	settings     settings.Checker
	progress     progress.Watcher
	events       events.Recorder
	monitoring   metrics.Service
	roleChecks   endpoints.RoleChecks
	probes       endpoints.Probes
	gate         *preflight.Gate
	unmanaged    distro.Watcher
	trace        trace.Recorder
	binaries     binaries.Deleted
	claims       watch.Claims
	goals        watch.Goal
	blocked      blocked.Killer
}

// setUpDuties connects the duties with their dependencies.
func (a *agent) setUpDuties() {
	a.secrets = secrets.Cache{
		Key: a.key, Store: a.store, Consul: a.client, Keys: a.keys, Effects: a.effects, Log: a.log, Now: a.now,
		ConsulAnswers: func() bool { return a.goals.Latest().Goal.Present },
	}
	a.engines = engines.Inventory{
		Config: a.cfg, Applier: a.applier, Find: a.outside.FindEngine, Download: a.platform.DownloadEngine, Effects: a.effects,
		Log: a.log, Now: a.now, Report: a.pub.RecordEvent, Alive: a.notify.Alive, Changed: a.settings.ResetExpected, Wake: a.wakeUp,
	}
	a.logs = logs.Reader{
		Node: a.cfg.Node, Read: a.readLog, Secrets: &a.secrets, UpdateMemory: a.updateMemory, Now: a.now, Report: a.pub.RecordEvent,
	}
	a.users = credentials.UserChecker{
		Node: a.cfg.Node, DataDir: a.cfg.DataDir, Applier: a.applier, Observer: a.observer, Engines: &a.engines, Secrets: &a.secrets,
		UpdateMemory: a.updateMemory, Log: a.log, Now: a.now, Report: a.pub.RecordEvent,
	}
	a.certificates = credentials.CertificateRenewer{
		DataDir: a.cfg.DataDir, Applier: a.applier, Observer: a.observer, Network: a.applier.Network, Secrets: &a.secrets,
		UpdateMemory: a.updateMemory, Log: a.log, Now: a.now,
	}
	a.settings = settings.Checker{
		Node: a.cfg.Node, DataDir: a.cfg.DataDir, Applier: a.applier, Observer: a.observer, Engines: &a.engines, Secrets: &a.secrets,
		FreeMemory: a.freeMemoryShare, Log: a.log, Now: a.now, Report: a.pub.RecordEvent,
	}
	a.progress = progress.Watcher{DataDir: a.cfg.DataDir, Observer: a.observer, Now: a.now}
	a.events = events.Recorder{Node: a.cfg.Node, DataDir: a.cfg.DataDir, UnitsFence: a.applier.UnitsFence, Now: a.now, Report: a.pub.RecordEvent}
	a.monitoring = metrics.Service{Config: a.cfg, Version: a.version, Observer: a.observer, Secrets: &a.secrets, Now: a.now}
	a.roleChecks = endpoints.RoleChecks{Config: a.cfg, MetricsURL: a.monitoring.MetricsURL(), Replaced: a.replacedAsMaster}
	a.probes = endpoints.Probes{InSyncSetHas: a.inSyncSetHas, Now: a.now}
	a.gate = a.newGate()
	a.unmanaged = distro.Watcher{
		Config: a.cfg, Key: a.key, Units: a.outside.Units, Network: a.applier.Network, FindEngine: a.engines.FindByName,
		Log: a.log, Wake: a.wakeUp,
	}
	a.trace = trace.Recorder{
		Observer: a.observer, Log: a.log, Now: a.now, Publish: a.pub.RecordTrace, Wake: a.wakeUp, Buffer: trace.NewBuffer(a.cfg.Node),
	}
	a.claims = watch.Claims{Consul: a.client, Keys: a.keys, Wake: a.wakeUp}
	a.goals = watch.Goal{Node: a.cfg.Node, Consul: a.client, Keys: a.keys, Answered: a.handleGoalAnswer, Wake: a.wakeUp}
	a.blocked = blocked.Killer{
		Node: a.cfg.Node, DataDir: a.cfg.DataDir, Units: a.units, Observer: a.observer, Secrets: &a.secrets,
		Owner: a.owner, Background: &a.background, Effects: a.effects, Log: a.log, Report: a.pub.RecordEvent,
	}
}

// readLog returns the end of an instance's log, or nil. See Platform.LogTail for extra.
func (a *agent) readLog(ctx context.Context, g fleet.InstanceGoal, extra int64) []byte {
	return a.platform.LogTail(ctx, g.ID, a.applier.LogFile(g), extra)
}

// freeMemoryShare divides the memory that is available to a process among the node's servers. It returns 0 if that is unknown.
func (a *agent) freeMemoryShare(pid int) int64 {
	free := a.outside.Size.Memory
	if a.outside.Supervisor == nil { // the process is on this host
		available, _ := kernel.FreeMemory(os.DirFS("/"), pid)
		free = min(free, available)
	}
	sentinel := func(g fleet.InstanceGoal) bool { return g.Kind != fleet.KindRedis }
	return free / int64(len(slices.DeleteFunc(slices.Clone(a.goal.Instances), sentinel)))
}
