package maintain

import (
	"fmt"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestCheckEngines(t *testing.T) {
	redis := func(version string) []fleet.EngineReport {
		return []fleet.EngineReport{{Name: fleet.EngineRedis, Version: version}}
	}
	for name, c := range map[string]struct {
		pinned    string
		installed fleet.Report
		want      string
	}{
		"a patch release":          {"", fleet.Report{Engines: redis("7.0.16")}, "<nil>"},
		"a newer series":           {"", fleet.Report{Engines: redis("7.2.0"), OtherEngines: redis("7.0.15")}, "restart with 7.2.0"},
		"an older series":          {"", fleet.Report{Engines: redis("6.2.9")}, "restart with 6.2.9"},
		"no engine":                {"", fleet.Report{}, "redis is not installed"},
		"the pinned version stays": {"7.0", fleet.Report{Engines: redis("8.0.2"), OtherEngines: redis("7.0.15")}, "<nil>"},
		"the pinned one is gone":   {"7.0.15", fleet.Report{Engines: redis("7.0.16")}, "redis 7.0.15 is not installed"},
	} {
		for _, sentinelOnly := range []bool{false, true} {
			state := at.Healthy(fleet.Sentinel, 3)
			for i := range state.Goals["n2"].Instances {
				state.Goals["n2"].Instances[i].EngineVersion = c.pinned
			}
			if goal := state.Goals["n2"]; sentinelOnly {
				goal.Instances = goal.Instances[1:]
				state.Goals["n2"] = goal
			}
			if got := fmt.Sprint(CheckEngines(state, "n2", EnginesOn(state, "n2"), c.installed)); !strings.Contains(got, c.want) {
				t.Errorf("%s, with only a sentinel %t: %s, want %s", name, sentinelOnly, got, c.want)
			}
		}
	}
}

// An unattended upgrade may have installed another series before the run, which a reboot would start.
func TestEnginesOnPrefersTheRunningVersion(t *testing.T) {
	state := at.Healthy(fleet.Sentinel, 3)
	state.Reports["n2"].Report.Engines[0].Version = "8.0.2"
	if CheckEngines(state, "n2", EnginesOn(state, "n2"), state.Reports["n2"].Report) == nil {
		t.Error("the new series was accepted")
	}
}
