// Package agent implements the node daemon. It watches the node's goal, observes the instances,
// executes the steps planned by package converge, and publishes a report.
//
// Instances outlive the agent, and restarting it does not affect them. Losing Consul changes
// nothing on the node (promise fail-static).
//
// This package has the wiring, the main loop, and the code that changes roles:
//
//	agent.go, duties.go        create the agent and connect its parts
//	loop.go, steps.go          one pass: observe, plan, act, report
//	goal.go, recovery.go       accept a goal, or offer the last one to a Consul that has lost it
//	memory.go, report.go       persist and publish what was observed
//	masters.go, failover.go    request a failover when the local master exits
//	shutdown.go, claims.go     the same during a shutdown, and on the other nodes
//	loss.go, heartbeat*.go     detect the loss of the master's node
//	announce.go, stalled.go    speed up Sentinel's failover, and repair one that has stalled
//	demote.go                  demote a master that has been replaced
//	positions.go               run a tracker for each copy, so that the newest one leads
//	synchronous.go             run a member for each server of a synchronous group
//
// Each duty that changes no role is a package under agent, which owns its state. Its main type declares what it
// needs, and setUpDuties supplies that. docs/internals/architecture.md lists the duties.
package agent

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/blocked"
	"github.com/redfleet/redfleet/agent/endpoints"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/agent/secrets"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Supervisor runs the instances' processes, which outlive it.
type Supervisor interface {
	Start(ctx context.Context, u fleet.Unit) error
	Stop(ctx context.Context, name fleet.InstanceID) error
	Retire(ctx context.Context, name fleet.InstanceID) error
	Status(ctx context.Context, name fleet.InstanceID) (fleet.UnitStatus, error)
	Exits() <-chan fleet.InstanceID
	Close() error
}

// Options configures an agent.
type Options struct {
	Config specfile.AgentConfig
	// ConfigFile is the path of Config, which the units' boot fence also reads. Empty means the
	// default path.
	ConfigFile string
	Log        logrus.FieldLogger
	// Version is the redfleet version shown in metrics and reports.
	Version string
	// Hook lets tests interrupt the agent at each labelled effect. It is nil in production.
	Hook    effect.Hook
	Outside Outside
	// Stopping is closed when the container begins to stop. The agent then reports its instances as stopping, and
	// starts none. It is nil outside a container.
	Stopping <-chan struct{}
	// StrandedFor is how long a replica must be stranded before it is restarted. Zero means
	// observe.StrandedFor.
	StrandedFor time.Duration
}

// ErrNameTaken is returned if another live agent uses this node's name (hazard M4).
var ErrNameTaken = publish.ErrNameTaken

// ErrAddressTaken is returned if the agent's HTTP address is in use, most likely by a second agent.
var ErrAddressTaken = endpoints.ErrAddressTaken

// The labels of the agent's own effects.
const (
	LabelNode   effect.Label = "agent: keep who it is"
	LabelGoal   effect.Label = "agent: keep the goal"
	LabelSecret effect.Label = secrets.LabelSave
	LabelMemory effect.Label = "agent: keep what was seen of an instance"
)

// LabelKill labels the kill of a replaced master that is still blocked.
const LabelKill effect.Label = blocked.LabelKill

// Labels returns the agent's effect labels, including those of packages apply and publish.
func Labels() []effect.Label {
	own := []effect.Label{
		LabelNode, LabelGoal, LabelSecret, LabelMemory, LabelGiveUp, LabelAsking, LabelAsk, LabelTakeUp, LabelHold, LabelFollow, LabelAnnounce,
		LabelDepose, LabelUnstall, positions.LabelRecord, positions.LabelRemember, positions.LabelKeep,
	}
	return append(append(own, apply.Labels()...), publish.Labels()...)
}
