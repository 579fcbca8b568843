package prebuilt

import (
	"os/exec"
	"strings"
	"testing"
)

// Release returns the path of a commit's binary. Unless `make old-binaries` has cached it, it builds it at low priority,
// because other tests may need the CPU meanwhile.
func Release(t *testing.T, commit string) string {
	t.Helper()
	const script = `exec nice -n 19 "$(git rev-parse --show-toplevel)/.ci/old-binary" "$1"`
	build := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", commit)
	build.Stderr = t.Output()
	path, err := build.Output()
	if err != nil {
		t.Fatalf("cannot build commit %s: %v", commit, err)
	}
	return strings.TrimSpace(string(path))
}
