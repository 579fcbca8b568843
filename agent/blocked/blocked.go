// Package blocked kills a master that is still blocked when its successor serves. Such a server accepts neither a pause
// nor a demotion. If it resumed, it would acknowledge the commands that it has been running or that wait for it, and its
// next sync would discard them. It restarts as a replica, and package positions keeps its files as after any crash.
package blocked

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/secrets"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// LabelKill labels the kill.
const LabelKill effect.Label = "agent: kill a replaced master that is blocked"

// Killer watches the blocked masters of a node. Only the main loop may call it.
type Killer struct {
	Node, DataDir string
	// Units is the agent's supervisor. One without the method Kill, as in some models, kills nothing.
	Units    observe.Units
	Observer *observe.Observer
	Secrets  *secrets.Cache
	// Owner returns the owner of an instance's roles.
	Owner func(fleet.InstanceID) roles.Owner
	// Background counts the watches.
	Background *sync.WaitGroup
	Effects    effect.Runner
	Log        logrus.FieldLogger
	Report     func(fleet.Event)

	servers instance.Map[server]
}

// server is what the loop and a watch share about one instance.
type server struct {
	// seen is the loop's latest observation, and reply the last one in which the server responded.
	seen  atomic.Pointer[observe.Seen]
	reply atomic.Pointer[reply]
	// watched is set while a watch runs. killed is the invocation of the last process that was killed.
	watched atomic.Bool
	killed  atomic.Pointer[string]
}

// reply is the role that a process has reported.
type reply struct {
	invocation string
	master     bool
}

// Check starts a watch for each server that may be a master, and did not respond to the loop because it is blocked.
func (k *Killer) Check(ctx context.Context, goal *fleet.Goal, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range goal.Instances {
		if g.Kind != fleet.KindRedis {
			continue
		}
		s, state := seen[g.ID], k.servers.Of(g.ID)
		invocation := s.Facts.Unit.Invocation
		if state.seen.Store(&s); s.Info != nil {
			state.reply.Store(&reply{invocation, s.Info.Role == fleet.RoleMaster})
		}
		last, killed := state.reply.Load(), state.killed.Load()
		isReplica := last != nil && *last == reply{invocation, false}
		isDying := killed != nil && *killed == invocation // a process that waits for its disk outlasts the signal
		if !isBlocked(s.Err) || isReplica || isDying || g.Assigned != fleet.Running || len(g.Servers) < 2 {
			continue
		}
		password, err := k.Secrets.Password(ctx, g)
		if err != nil || state.watched.Swap(true) {
			continue
		}
		w := watch{Killer: k, server: state, goal: g, via: k.Observer.Via(g), password: password, invocation: invocation}
		k.Background.Go(func() {
			defer state.watched.Store(false)
			w.run(ctx)
		})
	}
}

// isBlocked reports whether a query timed out, or was refused because of a slow script.
func isBlocked(err error) bool {
	var failure net.Error
	return redis.Busy(err) || errors.As(err, &failure) && failure.Timeout()
}

// killFunc returns the function that kills an instance's process, or nil if nothing would start it again as a replica.
func (k *Killer) killFunc(g *fleet.InstanceGoal, s *observe.Seen) func(context.Context) error {
	own, killsOwn := k.Units.(interface {
		Kill(context.Context, fleet.InstanceID) error
	})
	foreign, killsForeign := k.Units.(interface {
		KillUnit(context.Context, string) error
	})
	switch {
	case !s.Unmoved && killsOwn:
		return func(ctx context.Context) error {
			if err := own.Kill(ctx, g.ID); !errors.Is(err, process.ErrStillRunning) {
				return err
			}
			return nil // the signal was sent, so it runs no more code
		}
	case s.Unmoved && killsForeign && s.Facts.Origin != nil && s.Facts.Origin.GivesWay:
		return func(ctx context.Context) error { return foreign.KillUnit(ctx, g.Adopted.Unit) }
	}
	return nil
}
