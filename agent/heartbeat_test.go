package agent

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/publish"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// TestPauseOutlastsTheAgent checks that a master without a lease stays paused if its agent exits, and that a failed
// pause is reported.
func TestPauseOutlastsTheAgent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		password      string
		exits, failed bool
		// wait is how long a write waits. It is accepted unless the agent exits.
		wait time.Duration
	}{
		"the lease is renewed": {wait: 20 * time.Second},
		"the agent exits":      {exits: true, wait: 2 * lapsePause},
		"the login fails":      {password: "unknown", failed: true, wait: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, addr := redistest.Serve(t, t.TempDir(), c.password)
			log := logrus.New()
			log.SetOutput(io.Discard)
			w := &lossWatch{agentExits: func() bool { return c.exits }, a: &agent{
				environment: environment{log: log, now: time.Now, effects: effect.New(nil)},
				pub:         publish.New(publish.Options{Now: time.Now})}}
			w.access.Store(&groupAccess{g: fleet.InstanceGoal{Addr: addr}, via: redis.Network{Timeout: 20 * time.Second}})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.exits {
				cancel()
			}
			if err := w.pauseWrites(ctx, time.Now().Add(time.Minute), nil); !c.exits && (err != nil) != c.failed {
				t.Errorf("the pause: %v", err)
			}
			client := redis.DialTimeout(addr, c.password, c.wait)
			defer func() { _ = client.Close() }()
			if err := client.Set(t.Context(), "key", "x"); (err != nil) != c.exits {
				t.Errorf("a write: %v", err)
			}
		})
	}
}
