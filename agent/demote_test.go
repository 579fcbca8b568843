package agent

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
)

// TestDoubt checks that the agent queries the group only on signs that its master was replaced, and
// on every pass only if the local sentinel names another master.
func TestDoubt(t *testing.T) {
	t.Parallel()
	self, other := fleet.Addr{Host: "10.0.0.1", Port: 6379}, fleet.Addr{Host: "10.0.0.2", Port: 6379}
	server := fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", Kind: fleet.KindRedis, Addr: self, Servers: make([]fleet.Member, 3)}
	sentinel := fleet.InstanceGoal{ID: "sentinel-main-26379", Group: "main", Kind: fleet.KindSentinel}
	names := func(master fleet.Addr, replicas ...fleet.SeenInstance) observe.Seen {
		return observe.Seen{Sentinel: &redis.View{Report: fleet.SentinelReport{Master: master, Replicas: replicas}}}
	}
	for name, tt := range map[string]struct {
		sentinel observe.Seen
		replicas int
		// want has one result per second; "!" is a query.
		want string
	}{
		"its sentinel names it":                     {names(self, fleet.SeenInstance{Flags: "slave"}), 1, "......."},
		"its sentinel lists a second master":        {names(self, fleet.SeenInstance{Flags: "slave", ReportsMaster: true}), 1, "!.!...!"},
		"the second master is down":                 {names(self, fleet.SeenInstance{Flags: "s_down,slave", ReportsMaster: true}), 1, "......."},
		"its sentinel names another one":            {names(other), 2, "!!!!!!!"},
		"no sentinel answers, all replicas follow":  {observe.Seen{}, 2, "......."},
		"no sentinel answers, and a replica is off": {observe.Seen{}, 1, "!.!...!"},
	} {
		now := time.Unix(1e9, 0)
		a := &agent{goal: &fleet.Goal{Instances: []fleet.InstanceGoal{server, sentinel}}, environment: environment{now: func() time.Time { return now }}}
		seen := map[fleet.InstanceID]observe.Seen{
			sentinel.ID: tt.sentinel, server.ID: {Info: &redis.Info{Role: fleet.RoleMaster, Replicas: make([]redis.Replica, tt.replicas)}},
		}
		got := ""
		for range tt.want {
			if a.shouldCheckMasters(server, seen) {
				got += "!"
			} else {
				got += "."
			}
			now = now.Add(masterCheckMin / 2)
		}
		if got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

// TestFormingGroupWithoutSentinelIsNotQueried has a master whose replicas have yet to connect.
func TestFormingGroupWithoutSentinelIsNotQueried(t *testing.T) {
	t.Parallel()
	g := fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis, Assigned: fleet.Running, Seed: &fleet.Seed{},
		Servers: make([]fleet.Member, 3)}
	a := &agent{goal: &fleet.Goal{Instances: []fleet.InstanceGoal{g}}, environment: environment{now: time.Now}}
	a.owners.Store(g.ID, roles.Election)
	a.demoteReplacedMasters(t.Context(), map[fleet.InstanceID]observe.Seen{g.ID: {Info: &redis.Info{Role: fleet.RoleMaster}}})
	if check := a.instances.Of(g.ID).masterCheck; !check.at.IsZero() {
		t.Errorf("the group was queried: %+v", check)
	}
}
