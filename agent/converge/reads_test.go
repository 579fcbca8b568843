package converge

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLacksGroupData(t *testing.T) {
	files := Disk{Dataset: fleet.Dataset{Present: true, ReplID: "history"}}
	served := Memory{Started: true, ReplID: "history", Lineages: "history"}
	cache := fleet.InstanceGoal{Config: fleet.Directives{"appendonly": {"no"}, "save": {`""`}}}
	for name, c := range map[string]struct {
		goal fleet.InstanceGoal
		in   Instance
		want bool
	}{
		"new":                            {want: true},
		"wiped":                          {in: Instance{Memory: served}, want: true},
		"restarted":                      {in: Instance{Memory: served, Disk: files}},
		"a cache with its last sync":     {goal: cache, in: Instance{Memory: served, Disk: files}, want: true},
		"new, with files from elsewhere": {in: Instance{Disk: files}, want: true},
		"restarted with those":           {in: Instance{Memory: Memory{ReplID: "other", AwaitsData: true}, Disk: files}, want: true},
		"added again":                    {in: Instance{Memory: Memory{ReplID: "history", Retired: true}, Disk: files}, want: true},
		"forming, with the probe key":    {goal: fleet.InstanceGoal{Seed: &fleet.Seed{}}, in: Instance{Disk: files}},
	} {
		if got := lacksGroupData(&c.goal, c.in); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestAwaitsData(t *testing.T) {
	const replica, never = fleet.RoleReplica, -1
	for name, c := range map[string]struct {
		redis        Redis
		spec         string
		before, want bool
	}{
		"waits for its sync":           {redis: Redis{Role: replica, Empty: true, LinkDownFor: never}, before: true, want: true},
		"with old files":               {redis: Redis{Role: replica, LinkDownFor: never}, before: true, want: true},
		"loads":                        {redis: Redis{Role: fleet.RoleMaster, Loading: true}, before: true, want: true},
		"has synced":                   {redis: Redis{Role: replica, LinkUp: true}, before: true},
		"was promoted":                 {redis: Redis{Role: fleet.RoleMaster, Empty: true}, before: true},
		"an empty master was demoted":  {redis: Redis{Role: replica, Empty: true, LinkDownFor: never}, want: true},
		"restarted with its data":      {redis: Redis{Role: replica, LinkDownFor: never}},
		"an empty group lost a master": {redis: Redis{Role: replica, Empty: true}},
		"the spec has a value":         {redis: Redis{Role: replica, Empty: true, LinkDownFor: never}, spec: "yes", before: true},
	} {
		g := &fleet.InstanceGoal{}
		if c.spec != "" {
			g.Config = fleet.Directives{"slave-serve-stale-data": {c.spec}}
		}
		if got := AwaitsData(g, Instance{Redis: &c.redis, Memory: Memory{AwaitsData: c.before}}); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
