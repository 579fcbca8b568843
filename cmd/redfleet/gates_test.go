package main

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestGatesAndWindowInAPlan checks that a saved plan keeps both, and that resume can skip more
// gates.
func TestGatesAndWindowInAPlan(t *testing.T) {
	s, saved := running(t, tuned), filepath.Join(t.TempDir(), "plan")
	s.run("plan", file(t, "spec.toml", tuned+"databases = 32\n"), "--out", saved, "--masters-together", "30s", "--notice", "10m", "--skip-gate", "Memory, disk").
		want(t, exitGood, "restart", "saved")
	s.run("apply", saved, "--masters-together", "1m").want(t, exitUsage, "", "--masters-together is part of the plan")
	s.run("apply", saved).want(t, exitGood, "applied", "")
	s.run("operations").want(t, exitGood, "all masters in a window of 30s", "")
	s.run("operations", "resume", "--skip-gate", "save").want(t, exitGood, "resumed", "")
	r := onlyRequest(t, s).Rollout
	if r.MastersTogether.Std() != 30*time.Second || r.Notice.Std() != 10*time.Minute || !slices.Equal(r.SkipGates, []fleet.Gate{"disk", "memory", "save"}) {
		t.Errorf("%+v", r)
	}
}

func TestWrongGatesAndWindows(t *testing.T) {
	s := running(t, tuned)
	s.run("restart", "main", "--skip-gate", "memroy").want(t, exitUsage, "", "did you mean")
	s.run("restart", "main", "--skip-gate", "").want(t, exitUsage, "", "valid gates are save, disk, memory, fsync, errors, latency")
	s.run("restart", "main", "--masters-together", "1s").want(t, exitUsage, "", "at least 5s")
	s.run("restart", "main", "--masters-together", "03:00").want(t, exitUsage, "", "masters-together")
	s.run("restart", "main", "--masters-together", "5s", "--notice", "-1s").want(t, exitUsage, "", "0 or more")
	s.run("restart", "main", "--masters-together", "5s").want(t, exitPending, "", "all masters in a window of 5s")
}
