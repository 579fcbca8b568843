package observe

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

// StrandedFor is how long a replica must be stranded, over four checks, before it is restarted.
// Sentinels poll their master's replicas every 10 s and TILT lasts 30 s, so discovery would have
// happened by then.
const StrandedFor = 30 * time.Second

// stranded records when a replica process was first found stranded, and when it was last checked.
type stranded struct{ since, asked time.Time }

// stranded reports whether a replica has been stranded for StrandedFor. Normally this costs one
// query every ten seconds, to confirm that its upstream is a master.
func (o *Observer) stranded(ctx context.Context, g fleet.InstanceGoal, s *instanceState, in converge.Instance) bool {
	now, st := o.Now(), &s.stranded
	if !converge.Replicates(&g, in.Redis) {
		*st = stranded{}
		return false
	}
	if now.Sub(st.asked) < o.StrandedFor/3 {
		return false
	}
	st.asked = now
	switch master, err := s.queryMaster(ctx, in.Redis.Master, queryTimeout); {
	case err == nil && master.Role == fleet.RoleMaster || !o.outOfReach(ctx, g, s, in):
		st.since = time.Time{}
	case st.since.IsZero():
		st.since = now
	}
	return !st.since.IsZero() && now.Sub(st.since) >= o.StrandedFor
}

func (o *Observer) outOfReach(ctx context.Context, g fleet.InstanceGoal, s *instanceState, in converge.Instance) bool {
	in.Sentinels, in.Servers = o.Group(ctx, g, s.password)
	return converge.Stranded(&g, in)
}
