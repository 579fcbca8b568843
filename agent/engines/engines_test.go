package engines

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// TestEnginesThatCome checks that a running agent detects an installed or upgraded engine, and
// keeps an engine whose probe times out.
func TestEnginesThatCome(t *testing.T) {
	versions, slow, now := map[string]string{}, false, time.Now()
	inv := &Inventory{Applier: &apply.Applier{}, Now: func() time.Time { return now }, Changed: func() {}}
	inv.Find = func(_ context.Context, name, _ string) (engine.Engine, error) {
		switch version, installed := versions[name]; {
		case slow:
			return engine.Engine{}, errors.New("no answer in time")
		case !installed:
			return engine.Engine{}, engine.ErrMissing
		default:
			return engine.Engine{Name: name, Version: semver.MustParse(version)}, nil
		}
	}
	inv.Detect(t.Context())
	for _, step := range []struct {
		name string
		does func()
		// runs is the version of the running server, if any.
		runs     string
		passes   time.Duration
		reported string
	}{
		{"a second later", func() { versions[fleet.EngineRedis] = "7.0.15" }, "", time.Second, ""},
		{"it is installed", func() {}, "", engineSearchInterval, "7.0.15"},
		{"it is upgraded, and its server runs on", func() { versions[fleet.EngineRedis] = "8.0.0" }, "7.0.15", engineSearchInterval, "7.0.15"},
		{"its server is started again", func() {}, "8.0.0", engineSearchInterval, "8.0.0"},
		{"the machine is busy", func() { slow = true }, "7.0.15", engineSearchInterval, "8.0.0"},
		{"it is removed", func() { slow = false; clear(versions) }, "7.0.15", engineSearchInterval, ""},
	} {
		step.does()
		now = now.Add(step.passes)
		inv.refreshEngines(t.Context(), false)
		if step.runs != "" {
			same := inv.IsInstalled(t.Context(), fleet.InstanceGoal{Engine: fleet.EngineRedis}, step.runs)
			if same != (step.runs == step.reported) {
				t.Errorf("%s: the server's engine is the installed one: %t", step.name, same)
			}
		}
		e, found := inv.Applier.Engines[fleet.EngineRedis]
		if found != (step.reported != "") || found && e.Version.String() != step.reported || inv.reports[0].Version != step.reported {
			t.Errorf("%s: %v, reported %+v, want %q", step.name, e, inv.reports, step.reported)
		}
	}
}
