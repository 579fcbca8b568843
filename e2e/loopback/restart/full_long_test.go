//go:build long

package restart

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
)

// A full group can be restarted, and gets a higher maxmemory at the start of a rollout.
func TestFullGroupLong(t *testing.T) {
	for name, spec := range map[string]string{
		"bounded":     sentinel + "durability = \"bounded\"\n",
		"synchronous": sentinel + "durability = \"synchronous\"\n",
		"cluster":     "topology = \"cluster\"\nshards = 3\ninstances = 2\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, spec+`config = { maxmemory = "16mb" }`, "redis-8.8.0")
			waitFull := func(full bool) {
				t.Helper()
				r.WaitState(fmt.Sprint("full is ", full), func(s fleet.State) bool {
					return len(assess.FullMasters(s, "main")) > 0 == full
				})
			}
			r.do(r.master, "SETRANGE", "{b}large", 20<<20, "x")
			waitFull(true)
			r.do(r.master, "CLIENT", "KILL", "TYPE", "pubsub") // hazard S26
			r.Run("restart", "main", "--yes", "--wait", "--soak", "1s",
				"--skip-gate", "fsync,latency,disk,memory", "--timeout", "5m")
			waitFull(true)
			r.waitEqual()

			larger := strings.Replace(r.Run("spec", "show"), `["16mb"]`, "\"64mb\"\ntcp-backlog = 100", 1)
			r.Run("apply", r.WriteFile("larger.toml", larger), "--yes", "--soak", "1h")
			for _, addr := range r.servers() {
				r.waitInfo(addr, fmt.Sprint("maxmemory:", 64<<20))
			}
			waitFull(false)
		})
	}
}
