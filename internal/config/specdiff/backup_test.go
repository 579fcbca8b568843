package specdiff

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestBackupsChangeTheSpecAlone checks that backup settings need no operation or goal, even during
// bootstrap, and that the plan states their consequences.
func TestBackupsChangeTheSpecAlone(t *testing.T) {
	const every = fleet.Period(time.Hour)
	was := fleet.BackupSpec{To: "/a", Every: every}
	for next, want := range map[fleet.BackupSpec]string{
		was:                               "",
		{To: "/a", Every: every, Keep: 8}: `backup.keep: not set → 8 live: the coordinator applies it`,
		{To: "/a", Every: every, Keep: 6}: `backup.keep: not set → 6 live: ` + removesBackups,
		{To: "/b", Every: every}:          `backup.to: "/a" → "/b" live: ` + removesBackups + "; backups in the old store are kept",
		{}:                                `backup.every: "1h" → not set live: scheduled backups stop`,
	} {
		for _, phase := range []fleet.Phase{fleet.PhaseServing, fleet.PhaseStarting} {
			state := assesstest.Healthy(fleet.Sentinel, 3)
			for _, g := range state.Goals {
				for i := range g.Instances {
					g.Instances[i].Engine, g.Instances[i].Service = fleet.EngineRedis, state.Spec.Spec.Groups[0].Service
				}
			}
			rec := state.Groups[assesstest.Group]
			rec.Phase = phase
			state.Groups[rec.Name], state.Spec.Spec.Groups[0].Backup = rec, was
			spec := state.Spec.Spec.WithDefaults()
			spec.Groups[0].Backup = next
			p := Compare(spec, state, plan.DeployedSpecs(state))
			got := ""
			for _, l := range p.Lines(state, nil) {
				got += fmt.Sprintf("%s %s: %s\n", l.Change(), l.Effect, l.Reason)
				ends := next.To == "" && l.Key == "backup.to"
				if l.Destructive != (ends || strings.HasPrefix(l.Reason, removesBackups)) {
					t.Errorf("%s, %+v: Destructive is %v for %s", phase, next, l.Destructive, got)
				}
			}
			if !strings.HasPrefix(got, want) || (got == "") != (want == "") || p.Restated != (want != "") || len(p.Keep) != 1 || len(p.Set)+len(p.Remake)+len(p.Refused) > 0 {
				t.Errorf("%s, %+v: the lines are\n%sof %+v", phase, next, got, p)
			}
		}
	}
}
