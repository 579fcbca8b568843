package adopt

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withoutPassword removes the servers' password, and applies edit to the report of n2.
func withoutPassword(edit func(*fleet.Report)) fleet.State {
	state := manualSetup()
	for node, rec := range state.Reports {
		rec.Report.Foreign[0].Password, rec.Report.Foreign[0].Redis.MasterAuth = "", ""
		if node == "n2" {
			edit(&rec.Report)
		}
		state.Reports[node] = rec
	}
	return state
}

func TestNoPassword(t *testing.T) {
	ask := Ask{Fleet: "shop", Group: "sessions"}
	state := withoutPassword(func(*fleet.Report) {})
	if got := Find(state, ask).Refused; len(got) != 1 || !strings.Contains(got[0], "--allow-no-password") {
		t.Errorf("without the flag: %q", got)
	}
	ask.AllowNoPassword = true
	f := Find(state, ask)
	if len(f.Refused) > 0 || !f.Spec.OpensDefault() || !slices.Contains(f.Warnings, fleet.OpenWarning) {
		t.Fatalf("the spec is %+v, refused %q, warnings %q", f.Spec, f.Refused, f.Warnings)
	}
	if _, ok := Still(state, f.Spec, f.Adoption); !ok {
		t.Errorf("unchanged: %q", Again(state, f.Spec, f.Adoption).Refused)
	}
	if _, ok := Still(manualSetup(), f.Spec, f.Adoption); ok {
		t.Error("servers that got a password in the meantime are adopted as open")
	}
	if Find(manualSetup(), ask).Spec.OpensDefault() {
		t.Error("the flag opens a group that has a password")
	}
	for want, edit := range map[string]func(*fleet.Report){
		"unlike other servers": func(r *fleet.Report) { r.Foreign[0].Password = "digest" },
		"has a masterauth":     func(r *fleet.Report) { r.Foreign[0].Redis.MasterAuth = "digest" },
	} {
		if got := strings.Join(Find(withoutPassword(edit), ask).Refused, "; "); !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
