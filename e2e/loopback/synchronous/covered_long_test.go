//go:build long

package synchronous

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestCoveredDirectoryIsNoCopyLong(t *testing.T) {
	t.Parallel()
	const server = "redis-main-6379"
	r := newRig(t, 3)
	r.create()
	dirOf := func(i int) string { return filepath.Join(r.AgentConfig(i).DataDir, server) }
	cover := func(i int, others ...int) {
		errtest.Must(t, errors.Join(os.Rename(dirOf(i), filepath.Join(t.TempDir(), "hidden")), os.Mkdir(dirOf(i), 0o700)))
		r.waitInSync(others...)
		r.WaitFor(waitLimit, "a check fails", func(a fleet.Assessment) bool { return strings.Contains(a.Reason, "covered by a mount") })
		if _, err := os.Stat(filepath.Join(dirOf(i), "position.json")); err == nil {
			t.Error("a position was recorded in a directory that lacks the data")
		}
		errtest.Must(t, r.Units(i).Kill(t.Context(), server))
		r.waitInSync(1, 2, 3)
	}
	r.fault("replica-covered", func() {
		master, replicas := r.roles()
		cover(replicas[0], master, replicas[1])
	})
	r.fault("master-covered", func() {
		master, replicas := r.roles()
		cover(master, replicas...)
	})
	master, _ := r.roles()
	r.keepsRoles(func() {
		data := r.AgentConfig(master).DataDir
		errtest.Must(t, errors.Join(os.Rename(data, data+"-moved"), os.Symlink(data+"-moved", data)))
		time.Sleep(3 * time.Second) // for several polls
	})
}
