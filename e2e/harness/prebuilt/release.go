package prebuilt

import (
	"os/exec"
	"strings"
	"testing"
)

// LastRelease is the commit of 0.6.0.
const LastRelease = "750db84f"

// Release returns the path of its binary. Unless `make old-binaries` has cached it, it builds it at low priority,
// because other tests may need the CPU meanwhile.
func Release(t *testing.T) string {
	t.Helper()
	const script = `exec nice -n 19 "$(git rev-parse --show-toplevel)/.ci/fetch/old-binary" "$1"`
	build := exec.CommandContext(t.Context(), "sh", "-ec", script, "sh", LastRelease)
	build.Stderr = t.Output()
	path, err := build.Output()
	if err != nil {
		t.Fatalf("cannot build commit %s: %v", LastRelease, err)
	}
	return strings.TrimSpace(string(path))
}
