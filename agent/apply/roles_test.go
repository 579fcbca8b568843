package apply

import (
	"errors"
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
)

// TestStepsOfAnotherOwnerAreRefused executes the steps that a plan would have if it forgot who owns the roles.
func TestStepsOfAnotherOwnerAreRefused(t *testing.T) {
	t.Parallel()
	server, addr := redistest.Serve(t, t.TempDir(), "")
	client := redis.Dial(addr, "")
	defer client.Close()
	standby := site.Step{Memory: site.Memory{Detached: true}}
	for name, c := range map[string]struct {
		synchronous int
		step        converge.Step
	}{
		"a synchronous server starts as master":  {1, converge.Step{Kind: converge.StartRedis}},
		"a synchronous server starts as replica": {1, converge.Step{Kind: converge.StartRedis, Follow: addr}},
		"a standby server starts as master":      {0, converge.Step{Kind: converge.StartRedis, Site: standby}},
		"the newest synchronous copy is elected": {1, converge.Step{Kind: converge.Elect, Master: addr}},
		"the newest standby copy is elected":     {0, converge.Step{Kind: converge.Elect, Master: addr, Site: standby}},
		"a synchronous fence picks a successor":  {1, converge.Step{Kind: converge.Promote, Master: addr}},
		"a Sentinel group gets a cluster repair": {0, converge.Step{Kind: converge.ResetReplica}},
	} {
		a, target := ready(t)
		target.Redis, target.Goal.Monitor, target.Goal.Synchronous = client, &fleet.Monitor{}, c.synchronous
		if err := a.Do(t.Context(), c.step, target); !errors.Is(err, roles.ErrRefused) {
			t.Errorf("%s: %v, want ErrRefused", name, err)
		}
	}
	if role := server.Info("role"); role != "master" {
		t.Errorf("the server's role has changed to %s", role)
	}
}
