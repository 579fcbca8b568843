// Package fence decides whether a server may start. It provides the API of version 0.1.0 on top of
// the current rules.
//
// Deprecated: Use the command "redfleet fence". This package does not support clusters.
package fence

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// RuleQuickRestart names the rule that restarts a crashed master before Sentinel fails over.
const RuleQuickRestart = fence.RuleQuickRestart

// The observations in a Case.
type (
	Known        = fence.Known
	Self         = fence.Self
	SentinelView = fence.SentinelView
	ServerView   = fence.ServerView
)

// Case describes a stopped server and its group.
type Case struct {
	Topology           fleet.Topology
	Self               Self
	Sentinels          []SentinelView
	Servers            []ServerView
	DownAfter, DownFor time.Duration
	FailoverTimeout    time.Duration
	Quorum             int
	Restart            bool
	Seed               *fleet.Seed
}

// Decision states whether the server may start, and which master it must follow.
type Decision struct {
	Start  bool
	Follow fleet.Addr
	Rule   string
	Reason string
}

// Decide returns the decision for a server that has run before.
func Decide(c Case) Decision { return decision(fence.Return(c.rules(), c.convert())) }

// First returns the decision for a server's first start.
func First(c Case) Decision { return decision(fence.First(c.rules(), c.convert())) }

// FailsOver reports whether the sentinel is running a failover.
func FailsOver(v SentinelView) bool { return fence.FailsOver(v) }

// Succeeded returns the master that has replaced the server, if there is one.
func Succeeded(c Case) (fleet.Addr, bool) { return fence.Succeeded(c.convert()) }

// rules defaults to Sentinel, as version 0.1.0 did.
func (c Case) rules() fence.Rules {
	if c.Topology == fleet.Replication {
		return topology.Of(fleet.Replication)
	}
	return topology.Of(fleet.Sentinel)
}

func (c Case) convert() fence.Case {
	return fence.Case{
		Self: c.Self, Sentinels: c.Sentinels, Servers: c.Servers, DownAfter: c.DownAfter, DownFor: c.DownFor,
		FailoverTimeout: c.FailoverTimeout, Quorum: c.Quorum, Restart: c.Restart, Seed: c.Seed,
	}
}

func decision(d fence.Decision) Decision {
	return Decision{Start: d.Start, Follow: d.Follow, Rule: d.Rule, Reason: d.Reason}
}
