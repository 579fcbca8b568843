//go:build long

package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// program is one version's redfleet binary.
type program struct {
	name string
	path string
}

// String returns the name used in test output.
func (p program) String() string { return p.name }

// build returns the binaries of the last release and of the current tree. The former is cached.
func build(t *testing.T) (released, present program) {
	t.Helper()
	released = program{"the released redfleet", prebuilt.Release(t)}
	present = program{"the present redfleet", filepath.Join(t.TempDir(), "present")}
	errtest.Must(t, prebuilt.Install(present.path))
	return released, present
}

// environment omits the caller's variables, which could select another Consul.
func environment(more ...string) []string {
	return append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "GORACE=atexit_sleep_ms=0"}, more...)
}
