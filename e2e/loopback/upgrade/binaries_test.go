//go:build long

package upgrade

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// release is the commit of version 0.1.0, the compatibility baseline.
const release = "01d2c8b"

// program is one version's redfleet binary.
type program struct {
	name string
	path string
}

// String returns the name used in test output.
func (p program) String() string { return p.name }

// build compiles version 0.1.0 from git and the current tree.
func build(t *testing.T) (released, present program) {
	t.Helper()
	root := command(t, ".", "git", "rev-parse", "--show-toplevel")
	tree, dir := t.TempDir(), t.TempDir()
	archive := filepath.Join(dir, "release.tar")
	if out, err := exec.CommandContext(t.Context(), "git", "-C", root, "archive", "--output", archive, release).CombinedOutput(); err != nil {
		t.Fatalf("the release %s cannot be taken out of git, and this test needs its binary: %v\n%sIn a clone without the whole history: git fetch --unshallow",
			release, err, out)
	}
	command(t, tree, "tar", "-xf", archive)
	released = program{"the released redfleet", filepath.Join(dir, "released")}
	compile(t, tree, released.path, false)
	present = program{"the present redfleet", filepath.Join(dir, "present")}
	compile(t, root, present.path, raceDetector())
	return released, present
}

// compile builds redfleet as `make build` does. Without -trimpath, the temporary directory would
// defeat the build cache.
func compile(t *testing.T, tree, to string, race bool) {
	t.Helper()
	args := []string{"CGO_ENABLED=0", "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", to, "./cmd/redfleet"}
	if race { // reuse the build cache of make test
		args = []string{"go", "build", "-race", "-buildvcs=false", "-o", to, "./cmd/redfleet"}
	}
	command(t, tree, "env", args...)
}

// raceDetector reports whether the test was built with -race.
func raceDetector() bool {
	info, _ := debug.ReadBuildInfo()
	return info != nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func command(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, stderr.String())
	}
	return strings.TrimSpace(stdout.String())
}

// environment omits the caller's variables, which could select another Consul.
func environment(more ...string) []string {
	return append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "GORACE=atexit_sleep_ms=0"}, more...)
}
