package converge

import (
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestServerWithoutAModuleIsIneligible(t *testing.T) {
	barred := Memory{RaisePriority: true, NoElections: true}
	for name, c := range map[string]struct {
		Redis
		Memory
		want string // the step, and whether it includes elections
	}{
		"skipped in a cluster": {Redis{Skipped: true, Electable: true}, Memory{}, "lower-priority true"},
		"skipped and barred":   {Redis{Skipped: true, CaughtUp: true}, barred, ""},
		"a master awaits a module": {Redis{Role: fleet.RoleMaster, AwaitsModules: true, Priority: 100}, Memory{},
			"lower-priority false"},
		"a barred master stays barred": {Redis{Role: fleet.RoleMaster, AwaitsModules: true}, barred, ""},
		"awaits in a cluster":          {Redis{AwaitsModules: true, Electable: true}, Memory{}, "lower-priority true"},
		"after a revert":               {Redis{CaughtUp: true}, barred, "raise-priority true"},
	} {
		c.LinkUp, c.AOF = true, true
		g, got := &goal(fleet.KindRedis, seeded("n2", true)).Instances[0], ""
		for _, s := range planMaintenance(g, Instance{Redis: &c.Redis, Memory: c.Memory}, Facts{}) {
			if s.Kind == LowerPriority || s.Kind == RaisePriority {
				got += fmt.Sprint(s.Kind, " ", s.Elections)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
