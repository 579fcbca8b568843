package endpoints

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

func TestProbes(t *testing.T) {
	t.Parallel()
	goal := &fleet.Goal{Instances: []fleet.InstanceGoal{
		{ID: "server", Kind: fleet.KindRedis, Assigned: fleet.Running},
		{ID: "sentinel", Kind: fleet.KindSentinel, Assigned: fleet.Running},
	}}
	synchronous := &fleet.Goal{Instances: []fleet.InstanceGoal{{ID: "server", Kind: fleet.KindRedis, Assigned: fleet.Running, Synchronous: 1}}}
	for name, tt := range map[string]struct {
		goal        *fleet.Goal
		info        *redis.Info
		age         time.Duration
		live, ready bool
	}{
		"no goal":    {live: true},
		"empty goal": {goal: &fleet.Goal{}, live: true},
		"down":       {goal: goal, live: true},
		"loading":    {goal: goal, info: &redis.Info{Role: fleet.RoleMaster, Loading: true}, live: true},
		"syncing":    {goal: goal, info: &redis.Info{Role: fleet.RoleReplica}, live: true},
		"in sync":    {goal: goal, info: &redis.Info{Role: fleet.RoleReplica, LinkUp: true}, live: true, ready: true},
		"not in set": {goal: synchronous, info: &redis.Info{Role: fleet.RoleReplica, LinkUp: true}, live: true},
		"master":     {goal: goal, info: &redis.Info{Role: fleet.RoleMaster}, live: true, ready: true},
		"stuck":      {goal: goal, info: &redis.Info{Role: fleet.RoleMaster}, age: 2 * stuckAfter},
	} {
		now, mux := time.Now(), http.NewServeMux()
		p := &Probes{Now: func() time.Time { return now }, InSyncSetHas: func(fleet.InstanceID) bool { return false }}
		p.Handle(mux)
		p.Update(tt.goal, map[fleet.InstanceID]observe.Seen{"server": {Info: tt.info}, "sentinel": {Sentinel: &redis.View{}}})
		now = now.Add(tt.age)
		for path, want := range map[string]bool{"/live": tt.live, "/ready": tt.ready} {
			w := httptest.NewRecorder()
			if mux.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)); (w.Code == http.StatusOK) != want {
				t.Errorf("%s: %s responds %d %s", name, path, w.Code, w.Body)
			}
		}
	}
}
