// Package settings compares the settings of the node's running instances with their goal. It detects and reverts drift,
// finds unsafe directives, and applies the temporary settings that package tuning chooses.
package settings

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/engines"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/secrets"
	"github.com/redfleet/redfleet/agent/tuning"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Checker compares and corrects the settings. Only the agent's main loop may use it.
type Checker struct {
	Node, DataDir string
	Applier       *apply.Applier
	Observer      *observe.Observer
	Engines       *engines.Inventory
	Secrets       *secrets.Cache
	// FreeMemory returns a server process's share of the node's available memory, or 0 if that is unknown.
	FreeMemory func(pid int) int64
	Log        logrus.FieldLogger
	Now        func() time.Time
	Report     func(fleet.Event)

	// expected caches each server's expected CONFIG GET values for the current goal and engines. expectedAt is when any
	// were last computed.
	expected   instance.Map[expectation]
	expectedAt time.Time
	drift      instance.Map[driftState]
	tuning     instance.Map[tuning.State]
	repairs    instance.Map[aofRepair]
}

// Check applies a running instance's temporary settings and zone, repairs its AOF after a disk error, and adds its
// drift and unsafe settings to s.
func (k *Checker) Check(ctx context.Context, g fleet.InstanceGoal, password secret.Password, s *observe.Seen) {
	k.tune(ctx, g, s)
	k.announceZone(ctx, g, s)
	k.repairAOF(ctx, g, s)
	k.guardReads(ctx, g, s)
	k.checkSettings(ctx, g, s, k.withoutOwnChanges(ctx, g, *s, k.serverDrift(ctx, g, *s, password)))
}

// ResetExpected discards the expected settings, which depend on the goal and the engines.
func (k *Checker) ResetExpected() { clear(k.expected) }
