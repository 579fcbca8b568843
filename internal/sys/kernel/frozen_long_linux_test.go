//go:build long

package kernel

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestInspectFrozenProcessLong uses each freezer that the host has. It needs root.
func TestInspectFrozenProcessLong(t *testing.T) {
	tested := 0
	for _, f := range []struct{ root, marker, file, freeze, thaw string }{
		{"/sys/fs/cgroup/freezer", "tasks", "freezer.state", "FROZEN", "THAWED"},
		{"/sys/fs/cgroup/unified", "cgroup.controllers", "cgroup.freeze", "1", "0"},
		{"/sys/fs/cgroup", "cgroup.controllers", "cgroup.freeze", "1", "0"},
	} {
		if _, err := os.Stat(filepath.Join(f.root, f.marker)); err != nil {
			continue
		}
		tested++
		t.Run(filepath.Base(f.root), func(t *testing.T) {
			dir := errtest.Value(os.MkdirTemp(f.root, "redfleet-test-"))
			t.Cleanup(func() { _ = os.Remove(dir) })
			write := func(file string, value any) {
				errtest.Must(t, os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, value), 0))
			}
			pid, await := start(t, "sleep", "600")
			write("cgroup.procs", pid)
			await(Sleeping)
			defer write(f.file, f.thaw)
			write(f.file, f.freeze)
			await(Frozen)
		})
	}
	if tested == 0 {
		t.Fatal("the host has no cgroup freezer")
	}
}
