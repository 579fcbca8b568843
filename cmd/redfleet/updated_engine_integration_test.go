//go:build integration || long

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestRestartAfterAnEngineUpdate replaces the binary with one of the same version, as a distribution's security update does.
func TestRestartAfterAnEngineUpdate(t *testing.T) {
	t.Parallel()
	installed, err := exec.LookPath("redis-server")
	errtest.Must(t, err)
	binary := filepath.Join(t.TempDir(), "redis-server")
	install := func() {
		errtest.Must(t, exec.CommandContext(t.Context(), "cp", installed, binary+".new").Run())
		errtest.Must(t, os.Rename(binary+".new", binary))
	}
	install()
	l := newLabSite(t)
	if warnings := l.up("--redis-server", binary).Status.Groups[0].Warnings; strings.Contains(strings.Join(warnings, ""), "old binary") {
		t.Errorf("before the update: %q", warnings)
	}
	install()
	l.prints("still in use by 3 servers; run: redfleet restart main", "status", "-o", "json")
	l.command("verify").want(t, exitGood, "", "")

	l.command("restart", "main", "--yes", "--soak", "0s", "--wait", "--skip-gate", "latency,fsync").want(t, exitGood, "", "")
	l.eventually(holds, "verify", "-o", "json")
	if status := l.command("status", "-o", "json").stdout; strings.Contains(status, "run: redfleet restart") ||
		!strings.Contains(status, "still in use by 3 sentinels") {
		t.Errorf("after the restart of the servers:\n%s", status)
	}
	log, err := os.ReadFile(filepath.Join(l.dir, "n1/log/coordinator.log"))
	errtest.Must(t, err)
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "drift") || strings.Contains(line, "latest settings") {
			t.Errorf("the restart logs: %s", line)
		}
	}
}
