package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Preference records when the agent first saw the goal's latest request to prefer its server. It uses the node's
// monotonic clock, so the request expires without the coordinator or Consul, and whatever the wall clocks show.
type Preference struct {
	// Round is the goal's PreferredRound.
	Round string `json:"round,omitempty"`
	// Since is valid only within the boot identified by Boot.
	Boot  string        `json:"boot"`
	Since time.Duration `json:"since"`
}

// NextPreference returns the next value of Memory.Preference.
func NextPreference(g *fleet.InstanceGoal, in Instance) Preference {
	switch p := in.Memory.Preference; {
	case !g.Preferred:
		return Preference{}
	case p != Preference{} && p.Round == g.PreferredRound:
		return p
	}
	return Preference{Round: g.PreferredRound, Boot: in.Boot, Since: in.SinceBoot}
}

// preferred reports whether the server is the target of a switchover whose request has not expired.
func preferred(g *fleet.InstanceGoal, in Instance) bool {
	p := in.Memory.Preference
	expired := p != Preference{} && (p.Boot != in.Boot || in.SinceBoot-p.Since >= fleet.PreferenceTimeout)
	return g.Preferred && !expired
}

// prefer plans setting a switchover target's priority, and restoring it afterwards. It never
// prefers an ineligible replica (hazard S19).
func prefer(g *fleet.InstanceGoal, in Instance) []Step {
	r := in.Redis
	eligible := r.Role == fleet.RoleReplica && !barsPromotion(g, in) && !in.Memory.RaisePriority
	if preferred(g, in) && !g.Drained && eligible {
		if r.Priority <= fleet.PreferredPriority {
			return nil
		}
		return []Step{{Kind: Prefer, Instance: g.ID, Priority: r.Priority, Reason: "it is the target of a switchover"}}
	}
	if in.Memory.PriorityBefore == 0 {
		return nil
	}
	reason := "it is no longer the target of a switchover"
	if g.Preferred && !preferred(g, in) {
		reason = "the coordinator has not confirmed the switchover to it for " + fleet.PreferenceTimeout.String()
	}
	return []Step{{Kind: Unprefer, Instance: g.ID, Priority: in.Memory.PriorityBefore, Reason: reason}}
}
