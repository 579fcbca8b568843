// Package platform holds what differs between the ways to run a node's instances: as systemd units, as plain
// processes, or in a container.
package platform

import (
	"context"
	"os"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Platform is the environment in which a node's instances run. It is safe for concurrent use.
type Platform interface {
	// NewSupervisor returns the supervisor of the instances. configFile is the path of the agent's settings, or ""
	// for the default path.
	NewSupervisor(configFile string, log logrus.FieldLogger) (Supervisor, error)
	// RunsBootFence reports whether the supervisor restarts servers itself, and runs the boot fence first.
	RunsBootFence() bool
	// ConfigureApplier sets who owns the instances' files, where they log, and who writes their roles.
	ConfigureApplier(a *apply.Applier) error
	// Kill sends SIGKILL to a running server as the effect label, and returns its process ID.
	Kill(ctx context.Context, g fleet.InstanceGoal, effects effect.Runner, label effect.Label) (pid int, err error)

	// RequiresPreflight reports whether new instances wait until the node passes preflight.
	RequiresPreflight() bool
	// RequiresSystemd reports whether the node must be booted with systemd.
	RequiresSystemd() bool
	// DistroUnits returns the function that finds the distribution's Redis units, or nil if there can be none.
	DistroUnits() distro.Units

	// DownloadEngine installs an engine in the engines directory.
	DownloadEngine(ctx context.Context, e fleet.EngineSpec, log logrus.FieldLogger) error

	// Size returns the node's capacity. memory is in bytes, or 0 if unknown.
	Size() (cores int, memory int64)
	// MachineID returns what distinguishes this node from its clones, or "".
	MachineID() string
	// LogTail returns the end of an instance's log, or nil if it is unavailable. path is from Applier.LogFile.
	// A file is read extra bytes further back than usual.
	LogTail(ctx context.Context, id fleet.InstanceID, path string, extra int64) []byte
}

// Supervisor runs the instances' processes. It has the methods of agent.Supervisor.
type Supervisor interface {
	apply.Starter
	observe.Units
	Exits() <-chan fleet.InstanceID
	Close() error
}

// For returns the platform that the agent's settings select.
func For(cfg specfile.AgentConfig) Platform {
	switch cfg.Supervisor {
	case specfile.SupervisorProcess:
		return processPlatform{cfg: cfg}
	case specfile.SupervisorContainer:
		return containerPlatform{processPlatform{cfg: cfg}, os.DirFS("/")}
	}
	return systemdPlatform{cfg: cfg}
}
