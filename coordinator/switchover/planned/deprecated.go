// Package planned forwards to package switchover.
//
// Deprecated: Use [switchover.Runner].
package planned

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// The errors of package switchover.
var (
	ErrLocked    = switchover.ErrLocked
	ErrRefused   = switchover.ErrRefused
	ErrElsewhere = switchover.ErrElsewhere
)

// The labels of package switchover.
const (
	LabelLock   = switchover.LabelLock
	LabelUnlock = switchover.LabelUnlock
	LabelEvent  = switchover.LabelEvent
)

// The types of package switchover.
type (
	Finding = switchover.Finding
	Shared  = switchover.Shared
	Store   = switchover.Store
)

// Options combines a [switchover.Runner] and its request.
type Options struct {
	Client          *consul.Client
	Fleet           string
	Group           string
	Kind            drill.Kind
	Shard           int
	From            string
	To              string
	Key             secret.Key
	Timeout, Outage time.Duration
	Force           []string
	Network         redis.Network
	Who             string
	Lease           string
	Shared          *Shared
	Drill           string
	Effects         effect.Runner
	Random          io.Reader
	Tell            func(format string, args ...any)
	Starting, Moved func()
}

func (o Options) runner() switchover.Runner {
	return switchover.Runner{Client: o.Client, Fleet: o.Fleet, Key: o.Key, Network: o.Network, Lease: o.Lease, Shared: o.Shared,
		Effects: o.Effects, Random: o.Random, Progress: o.Tell, Starting: o.Starting, Moved: o.Moved,
		Fault: switchover.Fault{Shard: o.Shard, Crash: o.Kind.OnNode(), Outage: o.Outage}}
}

func (o Options) request() fleet.Operation {
	return fleet.Operation{Groups: []string{o.Group}, By: o.Who, Node: o.From, To: o.To, Force: o.Force, Drill: o.Drill,
		Within: fleet.Duration(cmp.Or(o.Timeout, time.Nanosecond))} // 0 would select the default
}

// LockTTL calls [switchover.Runner.LockTTL].
func (o Options) LockTTL() time.Duration { return o.runner().LockTTL(o.request()) }

// Check calls [switchover.Runner.Check].
func Check(ctx context.Context, o Options) (Finding, error) {
	f, err := o.runner().Check(ctx, o.request())
	return o.withKind(f), err
}

// Run calls [switchover.Runner.Run].
func Run(ctx context.Context, o Options) (decide.Result, error) {
	o.Kind = drill.Failover
	return o.runner().Run(ctx, o.request())
}

// WithLock calls [switchover.Runner.WithLock].
func WithLock(ctx context.Context, o Options, do func(ctx context.Context, f Finding, session string) error) error {
	return o.runner().WithLock(ctx, o.request(), func(ctx context.Context, f Finding, session string) error {
		return do(ctx, o.withKind(f), session)
	})
}

func (o Options) withKind(f Finding) Finding {
	f.Target.Kind = o.Kind //nolint:staticcheck // for programs written against 0.3.0
	return f
}

// Locked calls [switchover.Locked].
func Locked(ctx context.Context, s Store, effects effect.Runner, name, who, lease string, limit time.Duration,
	f func(ctx context.Context, session string) error) error {
	return switchover.Locked(ctx, s, effects, name, who, lease, limit, f)
}

// Idle calls [switchover.Finding.Unchanged].
func Idle(o Options, f Finding) decide.Result {
	result := f.Unchanged()
	result.Fleet, result.Group, result.Shard = o.Fleet, o.Group, o.Shard
	return result
}

// NewShared calls [switchover.NewShared].
func NewShared() *Shared { return switchover.NewShared() }

// Tolerated calls [switchover.Tolerated].
func Tolerated(state fleet.State, group string, forced []string) []string {
	return switchover.Tolerated(state, group, forced)
}

// Observer forwards to [switchover.Observer].
type Observer struct {
	Options Options
	Finding Finding
}

func (o Observer) current() switchover.Observer {
	t := &o.Finding.Target
	t.Crash = t.Crash || t.Kind.OnNode() //nolint:staticcheck // for programs written against 0.3.0
	return switchover.Observer{Runner: o.Options.runner(), Request: o.Options.request(), Finding: o.Finding}
}

// Master calls [switchover.Observer.Master].
func (o Observer) Master(ctx context.Context) (fleet.Addr, bool) { return o.current().Master(ctx) }

// MasterNode calls [switchover.Observer.MasterNode].
func (o Observer) MasterNode(ctx context.Context) string { return o.current().MasterNode(ctx) }

// Unsettled calls [switchover.Observer.Unsettled].
func (o Observer) Unsettled(ctx context.Context, master string) string {
	return o.current().Unsettled(ctx, master)
}

// Move calls [switchover.Finding.Change].
func (o Observer) Move(at time.Time) decide.Move { return o.Finding.Change(at) }
