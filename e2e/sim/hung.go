package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// BlockRedis keeps a server working on one command. Unlike with FreezeRedis, it is not hung.
const BlockRedis Kind = "block-redis"

const (
	// hangLimit is the time in which a stopped master of a synchronous group must be replaced and killed.
	hangLimit = 8 * time.Second
	// longestBlock is well below the time after which a working master is replaced.
	longestBlock = 20 * time.Second
)

// addHangOrSlowCommand silences the master of a synchronous group for longer than down_after.
func (s *Schedule) addHangOrSlowCommand(r *rand.Rand) {
	s.LostAfter = 0
	s.add(synchronousBegin+random(r, 2*time.Second), oneOf(r, FreezeRedis, BlockRedis), "master", hangLimit+random(r, time.Second))
}

// watchHang returns a check for the end of a server's freeze. If that was the only fault, and hit the master of a complete
// in-sync set for hangLimit, its agent must have killed it, which it does only once a successor confirms writes.
func (w *World) watchHang(n *node, p *redismodel.Process) (check func()) {
	faults := slices.DeleteFunc(slices.Clone(w.schedule.Events), func(e Event) bool { return e.Kind == Apply })
	c := w.synchronous
	if c == nil || len(faults) != 1 || faults[0].For < hangLimit || c.whyIncomplete() != "" || c.record().Master != n.name {
		return func() {}
	}
	return func() {
		if running, _ := p.Running(); running {
			w.fail("hung-master", "the master on %s has been stopped for %s, and was not replaced and killed", n.name, faults[0].For)
		}
	}
}

// Kill models `systemctl kill`.
func (su *supervisor) Kill(_ context.Context, id fleet.InstanceID) error {
	if err := su.p.gate(); err != nil {
		return err
	}
	if p := su.s.find(string(id)); p != nil {
		p.Signal(syscall.SIGKILL)
	}
	return nil
}

// Inspect models the agent's view of a server in /proc.
func (su *supervisor) Inspect(pid int) kernel.Activity {
	if p := su.s.find(string(mainServer)); su.p.gate() == nil && p != nil && p.PID() == pid {
		return p.Activity()
	}
	return kernel.Activity{}
}
