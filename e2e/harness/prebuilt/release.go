package prebuilt

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Release returns the path of a commit's binary. It builds it as `make build` does, and caches it.
func Release(t *testing.T, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	errtest.Must(t, err)
	path := filepath.Join(cache, "redfleet", "redfleet-"+commit)
	if _, err := os.Stat(path); err == nil {
		return path
	}
	// Without -trimpath, the temporary directory would defeat the build cache. Other tests may need the CPU meanwhile.
	const script = `git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -C "$2" -xf -
CGO_ENABLED=0 nice -n 19 go -C "$2" build -trimpath -buildvcs=false -ldflags '-s -w' -o "$3" ./cmd/redfleet`
	partial := path + "." + rand.Text()
	defer os.Remove(partial)
	build := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", commit, t.TempDir(), partial)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("cannot build commit %s: %v\n%sIn a shallow clone, run git fetch --unshallow", commit, err, out)
	}
	errtest.Must(t, os.Rename(partial, path))
	return path
}
