package converge

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestRestartInARollout checks that only a dispensable replica is restarted. It gets no settings
// before that, because its report would then show them as applied.
func TestRestartInARollout(t *testing.T) {
	replica := Redis{Role: fleet.RoleReplica, LinkUp: true}
	for name, tc := range map[string]struct {
		redis  Redis
		memory Memory
		want   []Kind
	}{
		"a replica in sync":            {replica, Memory{Restarted: 1, Settings: 1}, []Kind{Restart}},
		"a master":                     {Redis{Role: fleet.RoleMaster}, Memory{RaisePriority: true}, nil},
		"its master may be gone":       {Redis{Role: fleet.RoleReplica}, Memory{}, nil},
		"it cannot sync":               {Redis{Role: fleet.RoleReplica, CutOff: true}, Memory{}, []Kind{Restart}},
		"it could not be promoted":     {Redis{Role: fleet.RoleReplica}, Memory{RaisePriority: true}, []Kind{Restart}},
		"it was started with the goal": {replica, Memory{Restarted: 2, Settings: 1}, []Kind{SetConfig}},
		"and has its settings":         {replica, Memory{Restarted: 2, Settings: 2}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var got []Kind
			for _, s := range planSettings(&fleet.InstanceGoal{Settings: 2, Restart: 2}, Instance{Redis: &tc.redis, Memory: tc.memory}) {
				got = append(got, s.Kind)
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("%v, want %v", got, tc.want)
			}
		})
	}
}
