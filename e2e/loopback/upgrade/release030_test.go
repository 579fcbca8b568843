//go:build long

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestUpgradeFrom030Long upgrades the agents of a 0.3.0 fleet under writes, with a failover while both versions run. No
// server may restart, and every copy must get a position.
//
//suite:ci
func TestUpgradeFrom030Long(t *testing.T) {
	t.Parallel()
	released, present := build(t, release030)
	f := bringUp020(t, released, present)
	f.upgrade("agent n1", "coordinator n1")
	f.failover(released)
	f.upgrade("agent n2", "agent n3", "coordinator n2")
	f.failover(present)
	f.stopWriters()
	dirs, _ := filepath.Glob(f.file("n*", "data", "redis-*"))
	if len(dirs) != 9 {
		t.Fatalf("found the directories %v, want those of 3 servers and 6 cluster instances", dirs)
	}
	for _, dir := range dirs {
		eventually(t, waitLimit, dir+" has a position", func() string {
			if _, err := os.Stat(filepath.Join(dir, "position.json")); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	f.writers = nil
	f.useSynchronous()
}

// useSynchronous checks that 0.3.0 can neither drop synchronous durability nor bypass it, and that the level is turned on
// and off without a restart.
func (f *releasedFleet) useSynchronous() {
	f.t.Helper()
	patient := strings.Replace(f.read("fleet.toml"), `down_after = "30s"`, `down_after = "30s", lost_after = "7s"`, 1)
	for file, level := range map[string]string{"lower.toml": "fast", "synchronous.toml": "synchronous"} {
		f.write(file, strings.Replace(patient, "[[group]]\n", "[[group]]\ndurability = \""+level+"\"\n", 1))
	}
	f.run(f.present, "apply", "lower.toml", "--yes", "--wait").Must(f.t)
	f.refuses(f.present, "proxy n1 is too old", "apply", "synchronous.toml", "--yes")
	f.stop("proxy n1", syscall.SIGTERM)
	f.stop("proxy n2", syscall.SIGTERM)
	f.refuses(f.present, "needs a proxy", "apply", "synchronous.toml", "--yes")
	f.lead(f.released)
	f.start(f.present, "proxy n1")
	f.refuses(f.present, "upgrade all coordinators", "apply", "synchronous.toml", "--yes")

	f.lead(f.present)
	f.run(f.present, "apply", "synchronous.toml", "--yes", "--wait").Must(f.t)
	f.refuses(f.released, "its format is 4", "apply", "lower.toml", "--yes")
	f.awaitProxy(1, "sessions", "OK")
	f.start(f.released, "proxy n2") // its saved route predates the level
	f.awaitProxy(2, "sessions", "MASTERDOWN")
	f.awaitProxy(2, "carts", "OK")

	f.run(f.present, "apply", "lower.toml", "--yes", "--wait").Must(f.t)
	f.awaitProxy(2, "sessions", "OK")
	f.checkUndisturbed("synchronous durability was turned on and off")
}

// awaitProxy waits until the reply to a write through a proxy contains want.
func (f *releasedFleet) awaitProxy(node int, group, want string) {
	f.t.Helper()
	client := f.proxyClient(node, group)
	defer client.Close()
	eventually(f.t, waitLimit, fmt.Sprintf("proxy n%d answers %s for %s", node, want, group), func() string {
		if reply := client.Set(f.t.Context(), "probe", "1", 0).String(); !strings.Contains(reply, want) {
			return reply
		}
		return ""
	})
}
