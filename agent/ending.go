package agent

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/switchover"
)

// A master that was told to end takes no more writes and waits for its replicas, up to ten
// seconds, and then may write its data down. Another one can take its place meanwhile. But it
// can go on as well: SHUTDOWN ABORT was typed, or its data could not be saved.

// LabelHold is what is done to a master that is ending.
const LabelHold effect.Label = "agent: hold the writes of a master that is ending"

// back: the server may take writes again. Its process was started anew, or does not end after
// all. While it is ending its replicas are held to all that it has acknowledged.
func (x *succession) back(ctx context.Context) bool {
	if x.r.ending {
		server := x.server()
		defer server.Close()
		if x.marker != (converge.GaveUp{}) {
			x.held = x.hold(ctx, server)
		}
		bounded, cancel := context.WithTimeout(ctx, askPatience)
		defer cancel()
		switch info, err := server.Observe(bounded); {
		case err == nil:
			x.r.last = lastOf(&info)
			return !info.Ending || info.Role != fleet.RoleMaster
		case !errors.Is(err, syscall.ECONNREFUSED):
			return false // it saves its data, and answers nobody
		}
		x.r.ending = false
	}
	return x.a.observer.Listens(ctx, x.g.Addr)
}

func (x *succession) server() *redis.Server {
	return x.via.Server(x.g.Addr, x.password.Reveal())
}

// hold keeps a master that is ending from taking writes should it go on. They go on by themselves
// where no failover comes of it.
func (x *succession) hold(ctx context.Context, server *redis.Server) error {
	ctx, cancel := context.WithTimeout(ctx, askPatience)
	defer cancel()
	return x.a.effects.Do(ctx, LabelHold, func(ctx context.Context) error {
		return server.PauseWrites(ctx, switchover.Pause(x.g.Monitor.DownAfter.Std()))
	})
}

// holdOn holds them on after the request, until the process has ended or follows the new master
// (depose), or nothing has come of the request. The replica that was chosen may take over late.
func (x *succession) holdOn(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, switchover.HoldAfterAsk)
	defer cancel()
	server := x.server()
	defer server.Close()
	half := switchover.Pause(x.g.Monitor.DownAfter.Std()) / 2
	for again := half; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(again):
		}
		info, err := server.Observe(ctx)
		if errors.Is(err, syscall.ECONNREFUSED) || err == nil && (info.Role != fleet.RoleMaster || !info.Ending && x.alone(ctx)) {
			return
		}
		if again = half; x.hold(ctx, server) != nil { // it saves its data, and takes writes if it cannot
			again = lookAgain
		}
	}
}

// alone: no sentinel that answers has replaced the master, or is at it.
func (x *succession) alone(ctx context.Context) bool {
	sentinels, _ := x.a.observer.Group(ctx, x.g, x.password)
	return !slices.ContainsFunc(sentinels, func(v fence.SentinelView) bool {
		return v.Answered && (fence.FailsOver(v) || v.Names != x.g.Addr)
	})
}

// hasten has masters that are ending end soon. Only now: once its replicas have acknowledged,
// such a one may begin to save its data, and answers nobody.
func (a *agent) hasten(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range a.goal.Instances {
		if s := seen[g.ID]; s.Info != nil && s.Info.Role == fleet.RoleMaster && s.Info.Ending && !s.Unmoved {
			a.observer.Hasten(ctx, g.ID, s.Info)
		}
	}
}

// goesOn takes the marker from a server that was to end and did not: one that follows another
// master, or whose failover the asked sentinel has given up long ago.
func (a *agent) goesOn(ctx context.Context, g fleet.InstanceGoal, s observe.Seen) {
	marker := s.Facts.Memory.GaveUp
	if marker == (converge.GaveUp{}) || s.Info == nil || s.Info.Ending {
		return
	}
	asked, err := ulid.ParseStrict(marker.Claim)
	settled := g.Monitor.DownAfter.Std() + g.Monitor.FailoverTimeout.Std()
	if s.Info.Role == fleet.RoleMaster && err == nil && a.now().Sub(ulid.Time(asked.Time())) < settled {
		return
	}
	a.note(ctx, g, &s, func(m *converge.Memory) {
		if m.GaveUp == marker {
			m.GaveUp = converge.GaveUp{}
		}
	})
}
