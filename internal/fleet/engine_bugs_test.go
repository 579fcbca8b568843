package fleet_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// groupWithBugs returns a group with the ID "id", and the report of a server from the group with the ID reportedID.
func groupWithBugs(engine, version, reportedID string, recorded, reported []string) fleet.State {
	goal := fleet.InstanceGoal{ID: "i", Group: "main", Kind: fleet.KindRedis, Engine: engine, Assigned: fleet.Running}
	report := fleet.InstanceReport{ID: "i", Group: "main", GroupID: reportedID,
		Redis: &fleet.RedisReport{Version: version, EngineBugs: reported}}
	return fleet.State{
		Groups:  map[string]fleet.Group{"main": {ID: "id", Name: "main", EngineBugs: recorded}},
		Goals:   map[string]fleet.Goal{"n1": {Instances: []fleet.InstanceGoal{goal}}},
		Reports: map[string]fleet.ReportRecord{"n1": {Report: fleet.Report{Instances: []fleet.InstanceReport{report}}}},
	}
}

func TestEverydayCommandsAreGatedWithoutAWarning(t *testing.T) {
	for command, warns := range map[string]bool{
		"xreadgroup": false, "xgroup|create": false, "xtrim": false, "sort": false, "xdelex": true, "hexpire": true,
	} {
		var seen []string
		for _, b := range fleet.EngineBugs() {
			if slices.Contains(b.Counted, command) {
				seen = append(seen, b.Name)
			}
		}
		st := groupWithBugs("redis", "8.8.0", "id", nil, seen)
		if len(st.EngineBugsOf("main")) == 0 {
			t.Errorf("%s: the copies gate does not apply", command)
		}
		if warnings := st.EngineBugWarnings("main"); (len(warnings) > 0) != warns {
			t.Errorf("%s: the warnings are %q", command, warnings)
		}
	}
}

func TestEngineBugsNeedBothTheCommandAndTheEngine(t *testing.T) {
	persist, all := []string{fleet.BugLatePersist}, []string{fleet.BugLatePersist, fleet.BugReusedID, fleet.BugVectorUpdate}
	for _, c := range []struct {
		name, engine, version, groupID string
		recorded, reported, want       []string
	}{
		{"never run", "redis", "8.8.0", "id", nil, nil, nil},
		{"reported", "redis", "7.4.7", "id", nil, persist, persist},
		{"recorded before a restart", "redis", "8.8.0", "id", persist, nil, persist},
		{"reported by an earlier group of the same name", "redis", "8.8.0", "other", nil, persist, nil},
		{"the engine was replaced", "valkey", "9.1.0", "id", all, nil, nil},
		{"older than some bugs", "redis", "7.4.7", "id", all, nil, persist},
		{"a two-digit series", "redis", "8.10.1", "id", all, nil, all},
		{"a bug that only a newer redfleet knows", "redis", "8.8.0", "id", []string{"future"}, nil, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			st := groupWithBugs(c.engine, c.version, c.groupID, c.recorded, c.reported)
			var got []string
			for _, b := range st.EngineBugsOf("main") {
				got = append(got, b.Name)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
			text := strings.Join(st.EngineWarnings(fleet.GroupSpec{Name: "main", Engine: c.engine}), "\n")
			if warns := strings.Contains(text, "HPERSIST") && strings.Contains(text, "Valkey 9.1"); warns != (c.want != nil) {
				t.Errorf("the warnings are %q", text)
			}
		})
	}
}

func TestEngineBugAffectsARangeOfReleases(t *testing.T) {
	bug := fleet.EngineBug{Engine: "redis", Since: "7.4", Fixed: "8.0.4"}
	for version, want := range map[string]bool{
		"7.2.11": false, "7.4.0": true, "8.0.3": true, "8.0.4": false, "8.0.10": false, "8.10.0": false, "": false,
	} {
		if got := bug.Affects(fleet.EngineReport{Name: "redis", Version: version}); got != want {
			t.Errorf("redis %q: affected is %t", version, got)
		}
	}
}

func TestEngineBugsCoverEachEngine(t *testing.T) {
	for engine, want := range map[fleet.EngineReport]string{
		{Name: "redis", Version: "6.2.6"}:   "list",
		{Name: "valkey", Version: "8.1.3"}:  "list",
		{Name: "redis", Version: "7.4.7"}:   "hash list",
		{Name: "valkey", Version: "9.0.0"}:  "hash list",
		{Name: "valkey", Version: "10.0.0"}: "hash list set",
		{Name: "redis", Version: "8.2.0"}:   "hash list stream vectorset",
		{Name: "redis", Version: "8.12.0"}:  "hash list set stream vectorset",
	} {
		var types []string
		for _, b := range fleet.EngineBugs() {
			if b.Affects(engine) {
				types = append(types, b.KeyType)
			}
		}
		if got := strings.Join(slices.Compact(slices.Sorted(slices.Values(types))), " "); got != want {
			t.Errorf("%v: the bugs affect %q, want %q", engine, got, want)
		}
	}
}
