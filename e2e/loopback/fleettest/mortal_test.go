package fleettest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/specfile"
)

// errCut is returned for the interrupted effect and all of the daemon's later effects.
var errCut = errors.New("the daemon was cut here")

// cut is an interruption point. It kills the first daemon that reaches it.
type cut struct {
	label  effect.Label
	at     effect.Point
	taken  atomic.Bool
	victim chan *mortal
}

func newCut(label effect.Label, at effect.Point) *cut {
	return &cut{label: label, at: at, victim: make(chan *mortal, 1)}
}

// wait returns the interrupted daemon once it has exited.
func (c *cut) wait(t *testing.T, f *Fleet, limit time.Duration) *mortal {
	t.Helper()
	select {
	case m := <-c.victim:
		_ = m.daemon.Wait(t, 10*time.Second)
		return m
	case <-time.After(limit):
		a, err := f.Assessment(t.Context())
		t.Fatalf("no daemon came to %q within %s; the group is %s (%s), %v\n%s\n%s",
			c.label, limit, a.State, a.Reason, err, failing(a), tail(f.Log.String()))
		return nil
	}
}

// mortal is an in-process daemon that can simulate kill -9. Once dead, it changes nothing on its
// node or in Consul, not even to clean up.
type mortal struct {
	line   *line
	dead   atomic.Bool
	cancel context.CancelFunc
	daemon *Daemon
	// node is the number of an agent's node; 0 for a coordinator.
	node int
	// again restarts the daemon.
	again func() *mortal
}

// die simulates kill -9.
func (m *mortal) die() {
	m.dead.Store(true)
	m.line.cut()
	m.cancel()
}

// hook returns a hook that kills the daemon at c and rejects all later effects.
func (m *mortal) hook(c *cut) effect.Hook {
	return func(_ context.Context, l effect.Label, at effect.Point) error {
		if m.dead.Load() {
			return errCut
		}
		if c != nil && l == c.label && at == c.at && c.taken.CompareAndSwap(false, true) {
			m.die()
			c.victim <- m
			return errCut
		}
		return nil
	}
}

// mortalAgent starts the agent of node n<i>; c may be nil.
func (f *Fleet) mortalAgent(i int, c *cut) *mortal {
	o := agent.Options{Config: f.AgentConfig(i), Log: f.Logger(fmt.Sprintf("agent n%d", i))}
	m := &mortal{node: i, again: func() *mortal { return f.mortalAgent(i, nil) }}
	return f.runMortal(m, fmt.Sprintf("agent-%d", i), func(ctx context.Context) error {
		o.Config.Consul.Address, o.Hook = m.line.Addr(), m.hook(c)
		return agent.Run(ctx, o)
	})
}

func (f *Fleet) coordinatorConfig(i int) specfile.CoordinatorConfig {
	return specfile.CoordinatorConfig{
		Fleet: f.Name, Name: fmt.Sprintf("c%d", i), KeyFile: f.KeyFile(),
		Consul: specfile.ConsulConfig{Address: f.Consul}, LeaseTTL: fleet.Duration(f.LeaseTTL),
	}
}

// mortalCoordinator starts coordinator c<i>; c may be nil.
func (f *Fleet) mortalCoordinator(i int, c *cut) *mortal {
	o := coordinator.Options{Config: f.coordinatorConfig(i), Log: f.Logger(fmt.Sprintf("coordinator c%d", i))}
	m := &mortal{again: func() *mortal { return f.mortalCoordinator(i, nil) }}
	return f.runMortal(m, fmt.Sprintf("coordinator-%d", i), func(ctx context.Context) error {
		o.Config.Consul.Address, o.Hook = m.line.Addr(), m.hook(c)
		return coordinator.Run(ctx, o)
	})
}

func (f *Fleet) runMortal(m *mortal, name string, run func(context.Context) error) *mortal {
	m.line = newLine(f.t, f.Consul)
	ready := make(chan struct{})
	m.daemon = f.run(name, func(ctx context.Context) error {
		ctx, m.cancel = context.WithCancel(ctx)
		defer m.cancel()
		<-ready
		return run(ctx)
	})
	close(ready)
	return m
}
