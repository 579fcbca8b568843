package rebuild

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestTakeShapeEndsTheBringUpOnlyIfTheOfferServes(t *testing.T) {
	t.Parallel()
	for offered, want := range map[fleet.Phase]fleet.Phase{fleet.PhaseServing: fleet.PhaseServing, fleet.PhaseStarting: fleet.PhaseVerifying} {
		u := update{rec: fleet.Group{Phase: fleet.PhaseVerifying}}
		if u.takeShape(fleet.Group{Phase: offered}, fleet.GroupSpec{}, nil); u.rec.Phase != want {
			t.Errorf("offered %s: the phase is %s, want %s", offered, u.rec.Phase, want)
		}
	}
}

func TestTakeShapePrefersOnlyAMember(t *testing.T) {
	t.Parallel()
	for prefer, want := range map[string]string{"n1": "n1", "n3": ""} {
		u := update{spec: fleet.GroupSpec{Prefer: prefer}}
		u.takeShape(fleet.Group{Members: &fleet.Membership{Change: 1}}, fleet.GroupSpec{Nodes: []string{"n1", "n2"}}, nil)
		if u.spec.Prefer != want {
			t.Errorf("prefer %s became %q, want %q", prefer, u.spec.Prefer, want)
		}
	}
}

func TestTakeSecurityTakesCertificatesOnlyFromASecretWithThem(t *testing.T) {
	t.Parallel()
	stored, offered := fleet.CertificatesSpec{Life: 1}, fleet.CertificatesSpec{Life: 2}
	for tls, want := range map[*fleet.Certificates]fleet.CertificatesSpec{nil: stored, {}: offered} {
		u := update{spec: fleet.GroupSpec{Certificates: stored}}
		u.takeSecurity(fleet.Group{}, fleet.GroupSpec{Certificates: offered}, []fleet.Secret{{Version: 1, TLS: tls}})
		if d := cmp.Diff(want, u.spec.Certificates); d != "" {
			t.Errorf("secret with certificates: %v: %s", tls != nil, d)
		}
	}
}

func TestTakeSettings(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		servers []fleet.InstanceGoal
		want    *fleet.Settings
	}{
		"never changed":                     {[]fleet.InstanceGoal{{}}, nil},
		"a change after a finished rollout": {[]fleet.InstanceGoal{{Settings: 1, Restart: 1}, {Settings: 2, Restart: 1}}, &fleet.Settings{Change: 2}},
	} {
		var u update
		u.takeSettings(tc.servers)
		if d := cmp.Diff(tc.want, u.rec.Settings); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

func TestWithConfigKeepsADurabilityThatTheDirectivesInclude(t *testing.T) {
	t.Parallel()
	own := fleet.Directives{"timeout": {"9"}}
	bounded := fleet.GroupSpec{Durability: fleet.Bounded, MaxLag: fleet.DefaultDownAfter, Config: own}
	if d := cmp.Diff(bounded, withConfig(bounded, bounded.WithDurability())); d != "" {
		t.Errorf("with its directives: %s", d)
	}
	if d := cmp.Diff(fleet.GroupSpec{Durability: fleet.Fast, Config: own}, withConfig(bounded, own)); d != "" {
		t.Errorf("without its directives: %s", d)
	}
}
