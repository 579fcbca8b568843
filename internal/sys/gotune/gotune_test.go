package gotune

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestApply builds a separate binary without cgo, like redfleet. The race detector enables cgo,
// which prevents making a system call on all threads.
func TestApply(t *testing.T) {
	program := filepath.Join(t.TempDir(), "program")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-o", program, "./testdata/program")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for env, want := range map[string]string{
		"LANG=C":       "procs=1 slack=1000000",
		"GOMAXPROCS=3": "procs=3 slack=1000000",
	} {
		run := exec.CommandContext(t.Context(), program)
		run.Env = []string{env}
		if got, err := run.CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("with %s: %s, %v; want %s", env, got, err, want)
		}
	}
}
