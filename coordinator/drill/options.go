// Package drill implements `redfleet drill`, which rehearses a failure on a live group. Test
// clients (internal/drill/recorder) write continuously while one fault is injected. The drill then
// waits for recovery, checks what each server kept, deletes its keys and reports. The evaluation
// rules are in internal/drill.
//
// The clients run on the operator's host. Switchovers run on the leading coordinator, if there is
// one.
package drill

import (
	"context"
	"errors"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/fleet"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// ErrNoEffect means that the fault had no visible effect before the timeout.
var ErrNoEffect = errors.New("the drill had no effect before the timeout")

const labelCommand effect.Label = "drill: run the command on the master's machine"

// Options configures a drill.
type Options struct {
	Client *consul.Client
	Fleet  string
	Group  string
	Kind   drill.Kind
	// Shard is the cluster shard, or 0 for other topologies.
	Shard int
	// From, if set, is the node that must have the master, so that the operator's confirmation
	// still applies.
	From string
	// To, if set, is the switchover's target node.
	To  string
	Key secret.Key
	// Cut is how long an isolation lasts.
	Cut time.Duration
	// Timeout limits the wait for the fault's effect, and then for recovery once the fault ends.
	Timeout time.Duration
	// Extend makes the wait for recovery count from the last progress of a server.
	Extend bool
	// Force lists the checks that may fail.
	Force []string
	// Network connects to the group. The zero value uses the host's network.
	Network redis.Network
	// Proxies lists the proxies that the operator has named. Others are used only on the group's own nodes.
	Proxies []fleet.Addr
	// Via is a command prefix that runs a command on the master's node; {node} and {address} are
	// expanded. If empty, the operator is prompted.
	Via []string
	// Inject, if set, injects the fault in this process instead.
	Inject func(context.Context) error
	// Who identifies the lock holder in messages.
	Who string
	// Drill is the lock session of the enclosing drill, if any.
	Drill string
	// Move performs a drill's switchover by calling Runner.Run, locally or on a coordinator.
	Move func(context.Context, Options) (decide.Result, error)
	// starting, if set, is called just before this process pauses writes.
	starting func()
	Effects  effect.Runner
	// Progress reports progress.
	Progress func(format string, args ...any)
}

// Runner returns the runner for the drill's lock, checks and switchover.
func (o Options) Runner() switchover.Runner {
	return switchover.Runner{Client: o.Client, Fleet: o.Fleet, Key: o.Key, Network: o.Network,
		Effects: o.Effects, Progress: o.Progress, Starting: o.starting,
		Fault: switchover.Fault{Shard: o.Shard, Crash: o.Kind.OnNode(), Outage: o.Cut}}
}

// Request returns a new request for the drill's lock, checks and switchover.
func (o Options) Request() fleet.Operation {
	op := failover.New(ulid.Make().String(), o.Who, time.Now(), o.Group)
	op.Node, op.To = o.From, o.To
	op.Force = o.Force
	op.Within = fleet.Duration(o.Timeout)
	op.Drill = o.Drill
	return op
}

// Outcome is the result of a drill.
type Outcome struct {
	Report  drill.Report
	History history.History
	Checked history.Result
}
