//go:build long

package fleettest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestLowerBoundAfterMessagesLong gives one replica the last writes while its agent is down. Pub/sub messages make the
// position of its AOF fall behind that of the other replica. Then the master is lost, and both replicas restart.
func TestLowerBoundAfterMessagesLong(t *testing.T) {
	t.Parallel()
	for name, saves := range map[string]bool{"a final snapshot wins": true, "without one, the files are kept": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := bringUp(t, 3, quickDetection)
			master := f.master(t)
			older, newer := others(master)[0], others(master)[1]
			write := func(key string, replicas int) {
				errtest.Must(t, f.Redis(master).Set(t.Context(), key, "value"))
				errtest.Must(t, f.Redis(master).Nudge(t.Context(), replicas, servingTimeout))
				time.Sleep(3 * time.Second) // for the agents' samples, and to pass the margin of a final snapshot
			}
			write("first", 2)
			stopAgent(t, f, newer)
			errtest.Must(t, f.client(t, master).Publish(t.Context(), "news", strings.Repeat("x", 200_000)).Err())
			write("second", 2)
			stopAgent(t, f, older)
			kill(t, f, older, fleet.KindRedis)
			write("last", 1)
			stopAgent(t, f, master)
			for _, i := range []int{older, newer, master} {
				kill(t, f, i, fleet.KindSentinel)
			}
			kill(t, f, master, fleet.KindRedis)
			if saves {
				errtest.Must(t, f.Units(newer).Stop(t.Context(), redisID))
			}
			kill(t, f, newer, fleet.KindRedis)
			f.StartAgent(older, nil)
			f.StartAgent(newer, nil)

			if saves {
				f.WaitFor(failoverTimeout, "a new master", func(a fleet.Assessment) bool { return a.Master != nil && a.Master.Node == node(newer) })
				waittest.For(t, failoverTimeout, "both have the last write", func() bool {
					_, found, _ := f.Redis(older).Get(t.Context(), "last")
					return found
				})
				return
			}
			waitEvent(t, f, failoverTimeout, fmt.Sprintf("kept the old files of %s on %s", redisID, node(newer)))
			parts, _ := filepath.Glob(filepath.Join(instanceDir(f, newer, fleet.KindRedis), "kept", "[0-9]*", "appendonlydir", "*.incr.aof"))
			if text, _ := os.ReadFile(parts[len(parts)-1]); !strings.Contains(string(text), "last") {
				t.Errorf("%v lack the last write", parts)
			}
		})
	}
}
