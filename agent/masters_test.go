package agent

import (
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// TestReignOf checks that a failover is requested once after a master exits, and only if no restart
// can bypass the fence. An adopted master's old unit can bypass it until the unit is overridden.
func TestReignOf(t *testing.T) {
	t.Parallel()
	master := observe.Seen{Info: &redis.Info{Role: fleet.RoleMaster}}
	replica := observe.Seen{Info: &redis.Info{Role: fleet.RoleReplica}}
	loading := observe.Seen{Info: &redis.Info{Role: fleet.RoleMaster, Loading: true}}
	down := func(edit func(*observe.Seen)) observe.Seen {
		s := observe.Seen{Facts: converge.Instance{Unit: fleet.UnitStatus{State: fleet.UnitFailed}}}
		edit(&s)
		return s
	}
	ended := down(func(*observe.Seen) {})
	asked := down(func(s *observe.Seen) { s.Facts.Memory.GaveUp.Claim = "c" })
	ending := observe.Seen{Info: &redis.Info{Role: fleet.RoleMaster, Ending: true}}
	ownEnding := ending
	ownEnding.Unmoved = true
	unmoved := func(o *converge.Origin) observe.Seen {
		return down(func(s *observe.Seen) { s.Unmoved, s.Facts.Origin = true, o })
	}
	serves, forms := fleet.InstanceGoal{ID: "redis-main-6379"}, fleet.InstanceGoal{ID: "redis-main-6379", Seed: &fleet.Seed{}}
	for name, tt := range map[string]struct {
		goal  fleet.InstanceGoal
		polls []observe.Seen
		want  bool
	}{
		"it has ended":                       {serves, []observe.Seen{master, ended}, true},
		"it has ended, and was asked for":    {serves, []observe.Seen{master, ended, ended}, false},
		"it is ending":                       {serves, []observe.Seen{master, ending}, true},
		"it is ending, and was asked for":    {serves, []observe.Seen{master, ending, ending}, false},
		"it was asked for while it ended":    {serves, []observe.Seen{master, ending, asked}, false},
		"it exited, no request sent yet":     {serves, []observe.Seen{master, ending, ended}, true},
		"it resumes, and exits again":        {serves, []observe.Seen{master, ending, master, ending}, true},
		"it is ending, and its unit is old":  {serves, []observe.Seen{master, ownEnding}, false},
		"it runs":                            {serves, []observe.Seen{master}, false},
		"it was a replica by then":           {serves, []observe.Seen{master, replica, ended}, false},
		"it was loading":                     {serves, []observe.Seen{loading, ended}, false},
		"the group forms":                    {forms, []observe.Seen{master, ended}, false},
		"its supervisor was not asked":       {serves, []observe.Seen{master, {}}, false},
		"its unit is active, and silent":     {serves, []observe.Seen{master, down(func(s *observe.Seen) { s.Facts.Unit.State = fleet.UnitActive })}, false},
		"adopted, and its unit gives way":    {serves, []observe.Seen{master, unmoved(&converge.Origin{GivesWay: true})}, true},
		"adopted, and its unit does not yet": {serves, []observe.Seen{master, unmoved(&converge.Origin{})}, false},
		"adopted, and its unit is unknown":   {serves, []observe.Seen{master, unmoved(nil)}, false},
		"its unit gave way after the end":    {serves, []observe.Seen{master, unmoved(&converge.Origin{}), unmoved(&converge.Origin{GivesWay: true})}, false},
	} {
		a, got := &agent{}, false
		for _, s := range tt.polls {
			_, got = a.updateMasterTerm(tt.goal, s)
		}
		if got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
