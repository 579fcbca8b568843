package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// consulRejoinTime is how long a rebooted Consul server can take to catch up and regain its vote.
const consulRejoinTime = 30 * time.Second

// checkConsulQuorum refuses a drain or warns, as fleetstatus.ConsulWithout decides. It first waits for a server that
// may be catching up, so that nodes can be drained and rebooted one after another.
func checkConsulQuorum(ctx context.Context, s *admin.Session, state fleet.State, r DrainRequest) error {
	end := time.Now().Add(min(consulRejoinTime, r.Deadline, cmp.Or(r.Timeout, r.Deadline)))
	for first := true; ; first = false {
		h := inspect.ConsulHealth(ctx, s)
		if h == nil {
			return ctx.Err()
		}
		lines, refuse := fleetstatus.ConsulWithout(*h, state, r.Node)
		mayCatchUp := slices.ContainsFunc(h.Failed(), func(server fleet.ConsulServer) bool { return server.Alive })
		switch {
		case !refuse && r.maintainedBy != "" && state.Drained(r.Node): // its first drain has warned
			return nil
		case !refuse || r.IgnoreConsul:
			s.ShowWarnings(lines)
			return nil
		case !mayCatchUp || !r.Wait || time.Now().After(end):
			return fmt.Errorf("%s is not safe to shut down; nothing was changed:\n  %s\n"+
				"repair Consul first, or use --ignore-consul to accept its outage", r.Node, strings.Join(lines, "\n  "))
		case first:
			s.Progressf("waiting for Consul's servers to be in sync")
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}
