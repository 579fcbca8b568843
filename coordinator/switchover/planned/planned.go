// Package planned runs a complete switchover of a live group: it takes the fleet's lock, checks the preconditions,
// moves the master with package switchover, and waits until the group is healthy. The leader calls it for an
// operation, and the command line calls it if there is no leader. Drills use the same lock and checks.
//
// It is not a supported Go API.
package planned

import (
	"cmp"
	"errors"
	"io"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Errors for use with errors.Is.
var (
	// ErrLocked means that another drill or switchover is running in the fleet.
	ErrLocked = errors.New("another drill or switchover is in progress in this fleet")
	// ErrRefused means that a precondition failed.
	ErrRefused = errors.New("nothing was changed")
	// ErrElsewhere means that the master is not on Options.From. It is returned together with ErrRefused.
	ErrElsewhere = errors.New("the master is on another node")
)

// The labels of the effects, in addition to those of package switchover.
const (
	LabelLock   effect.Label = "drill: hold the lock"
	LabelUnlock effect.Label = "drill: give the lock up"
	LabelEvent  effect.Label = "drill: record who asked for a failover"
)

// Options configures a switchover, or the lock and checks of a drill.
type Options struct {
	Client *consul.Client
	Fleet  string
	Group  string
	// Kind selects the preconditions. Empty means a switchover.
	Kind drill.Kind
	// Shard is the cluster shard, or 0 for other topologies.
	Shard int
	// From, if set, is the node that must have the master, so that the operator's confirmation still applies.
	From string
	// To, if set, is the target node.
	To  string
	Key secret.Key
	// Timeout limits the wait for the group to become healthy. Outage is how long a drill's fault delays that wait.
	Timeout, Outage time.Duration
	// Force lists the checks that may fail.
	Force []string
	// Network connects to the group. The zero value uses the host's network.
	Network redis.Network
	// Who identifies the lock holder in messages.
	Who string
	// Lease is the coordinator's session, or empty in the CLI.
	Lease string
	// Shared lets the coordinator's concurrent switchovers share the lock.
	Shared *Shared
	// Drill is the lock session of the enclosing drill, if any.
	Drill   string
	Effects effect.Runner
	// Random is replaced by the simulation; nil is crypto/rand.
	Random io.Reader
	// Tell reports progress.
	Tell func(format string, args ...any)
	// Starting, if set, is called just before writes are paused. Moved, if set, is called when only recovery remains,
	// so that other switchovers can start.
	Starting, Moved func()
}

// LockTTL returns how long the lock may be held.
func (o Options) LockTTL() time.Duration { return o.Outage + 2*o.Timeout + time.Minute }

func (o Options) kind() drill.Kind { return cmp.Or(o.Kind, drill.Failover) }
