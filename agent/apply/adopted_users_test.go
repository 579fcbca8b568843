package apply

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

func adoptedTarget(kind fleet.Kind) Target {
	hashed := []secret.Password{secret.Hashed(secret.Hash("old"))}
	return Target{Goal: fleet.InstanceGoal{Kind: kind}, Rotated: Rotated{
		OfUsers: map[string][]secret.Password{"app": hashed, "peer": hashed},
		Users: &fleet.Users{All: []fleet.User{
			{UserSpec: fleet.UserSpec{Name: "app", Keys: []string{"~*"}, Commands: []string{"-@all", "+get", "+set"}}},
			{UserSpec: fleet.UserSpec{Name: "peer", Commands: []string{fleet.NoCommands}}, Sentinel: []string{"&*", "+@all"}},
		}},
	}}
}

// TestAdoptedUsersOnSentinels checks that a move gives no user access that it lacked.
func TestAdoptedUsersOnSentinels(t *testing.T) {
	target := adoptedTarget(fleet.KindSentinel)
	app, peer := target.Rotated.Users.All[0], target.Rotated.Users.All[1]
	if hashes, rights := target.accessOf(app); len(rights) > 0 || !slices.Equal(hashes, []string{secret.Hash("old")}) {
		t.Errorf("app has %q, %q", hashes, rights)
	}
	next, _ := secret.NewPassword("new")
	target.Rotated.OfUsers = map[string][]secret.Password{"app": {next}, "peer": {next}}
	if _, rights := target.accessOf(app); !slices.Equal(rights, redis.SentinelClientPermissions()) {
		t.Errorf("after a rotation app has %q", rights)
	}
	if _, rights := target.accessOf(peer); !slices.Equal(rights, peer.Sentinel) {
		t.Errorf("after a rotation peer has %q", rights)
	}
}

func TestChangedSinceAdoption(t *testing.T) {
	app := "on " + secret.Hash("old") + " ~* resetchannels -@all +set +get"
	for want, live := range map[string]map[string]string{
		"":                   {"default": "on", "app": app},
		"app was deleted":    {},
		"app was changed":    {"app": app + " +del"},
		"but reverts":        {"app": strings.Replace(app, "on", "off", 1)},
		`"new" is not in th`: {"app": app, "new": "on"},
	} {
		got := strings.Join(adoptedTarget(fleet.KindRedis).ChangedSinceAdoption(live), "; ")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: %q, want %q", live, got, want)
		}
	}
}
