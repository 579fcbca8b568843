package adopt

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// restricted gives each server a restricted default user, and applies edit to the report of n2.
func restricted(edit func(*fleet.Report)) fleet.State {
	state := manualSetup()
	for node, rec := range state.Reports {
		rec.Report.Foreign[0].Users = []fleet.UnmanagedUser{listedUser("default", "+@all", "-flushall", "-keys")}
		if node == "n2" {
			edit(&rec.Report)
		}
		state.Reports[node] = rec
	}
	return state
}

func TestRestrictedDefault(t *testing.T) {
	ask := Ask{Fleet: "shop", Group: "sessions"}
	state := restricted(func(r *fleet.Report) { slices.Reverse(r.Foreign[0].Users[0].Commands[1:]) })
	f := Find(state, ask)
	g := f.Spec
	if len(f.Refused)+len(g.Users) > 0 || strings.Join(g.DefaultRules(), " ") != "+@all -flushall -keys" ||
		g.WantsOwnUsers() != fleet.NoOwnUsers {
		t.Fatalf("the spec is %+v, refused %q", g, f.Refused)
	}
	if _, ok := Still(state, g, f.Adoption); !ok {
		t.Errorf("unchanged: %q", Again(state, g, f.Adoption).Refused)
	}
	g.DefaultUser = nil
	if _, ok := Still(state, g, f.Adoption); ok {
		t.Error("a spec without the rules is adopted")
	}
	for want, edit := range map[string]func(*fleet.Report){
		"deny different commands": func(r *fleet.Report) { r.Foreign[0].Users = nil },
		"needs 7.0 or later":      func(r *fleet.Report) { r.Foreign[0].Version = "6.2.6" },
	} {
		if got := strings.Join(Find(restricted(edit), ask).Refused, "; "); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
