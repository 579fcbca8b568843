//go:build long

package upgrade

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// The commits of the releases that the current tree must stay compatible with.
const (
	release010 = "01d2c8b"
	release020 = "9ca68cbf"
	release030 = "a07ad70f"
	release040 = "202a2934"
)

// program is one version's redfleet binary.
type program struct {
	name string
	path string
}

// String returns the name used in test output.
func (p program) String() string { return p.name }

// build returns the binaries of a release and of the current tree. The former is cached.
func build(t *testing.T, commit string) (released, present program) {
	t.Helper()
	cache, err := os.UserCacheDir()
	errtest.Must(t, err)
	released = program{"the released redfleet", filepath.Join(cache, "redfleet", "redfleet-"+commit)}
	if _, err := os.Stat(released.path); err != nil {
		compile(t, commit, released.path)
	}
	present = program{"the present redfleet", filepath.Join(t.TempDir(), "present")}
	errtest.Must(t, prebuilt.Install(present.path))
	return released, present
}

// compile builds a commit as `make build` does, and installs the binary atomically. Without
// -trimpath, the temporary directory would defeat the build cache.
func compile(t *testing.T, commit, to string) {
	t.Helper()
	root, tree := fleettest.Output(t, "git", "rev-parse", "--show-toplevel"), t.TempDir()
	archive := filepath.Join(tree, "release.tar")
	if out, err := exec.CommandContext(t.Context(), "git", "-C", root, "archive", "--output", archive, commit).CombinedOutput(); err != nil {
		t.Fatalf("cannot export commit %s: %v\n%sIn a shallow clone, run git fetch --unshallow", commit, err, out)
	}
	fleettest.Output(t, "tar", "-C", tree, "-xf", archive)
	partial := to + "." + rand.Text()
	defer os.Remove(partial)
	fleettest.Output(t, "env", "-C", tree, "CGO_ENABLED=0", "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", partial, "./cmd/redfleet")
	errtest.Must(t, os.Rename(partial, to))
}

// environment omits the caller's variables, which could select another Consul.
func environment(more ...string) []string {
	return append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "GORACE=atexit_sleep_ms=0"}, more...)
}
