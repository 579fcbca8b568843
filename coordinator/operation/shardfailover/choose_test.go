package shardfailover

import (
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestWhyASwitchoverIsRefused adds one obstacle after another. The latest is reported, since removing the earlier ones
// would not help.
func TestWhyASwitchoverIsRefused(t *testing.T) {
	f, op := newFixture(1), New("r", "ann", at.Now(), at.Group, 1)
	op.To = "n2"
	replica := f.at(1, 1)
	for _, step := range []struct {
		obstacle *bool
		want     string
		lasts    time.Duration
	}{
		{&replica.Redis.AOFIncomplete, "no complete append-only file", reportTimeout},
		{&f.reports(1, 1).Stood, "failed over recently", electionCooldown * fleet.DefaultNodeTimeout.Std()},
		{&replica.Redis.AwaitsModules, "lacks a module", 0},
		{&replica.Redis.Skipped, "has skipped writes", 0},
		{&replica.Unit.Stopping, "is being stopped", 0},
	} {
		*step.obstacle = true
		m, lasts := ClusterOf(f.State, at.Group).Plan(op, 1)
		if !strings.Contains(m.Error, step.want) || lasts != step.lasts {
			t.Errorf("got %q for %s, want %q for %s", m.Error, lasts, step.want, step.lasts)
		}
	}
}

func TestStoppingMasterDoesNotAwaitTheReplicasAOF(t *testing.T) {
	f, op := newFixture(1), New("r", "ann", at.Now(), at.Group, 1)
	f.at(1, 0).Unit.Stopping, f.at(1, 1).Redis.AOFIncomplete = true, true
	if m, _ := ClusterOf(f.State, at.Group).Plan(op, 1); m.Error != "" || m.ID != f.member(1, 1).ID {
		t.Errorf("got %+v, want a switchover to the replica", m)
	}
}
