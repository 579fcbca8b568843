package adopt

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// separatePassword returns manualSetup with the given password digest on all sentinels, and edit applied to n2.
func separatePassword(digest string, edit func(*fleet.Report, *fleet.Unmanaged)) fleet.State {
	state := manualSetup()
	for node, rec := range state.Reports {
		rec.Report.Foreign[1].Password = digest
		if node == "n2" && edit != nil {
			edit(&rec.Report, &rec.Report.Foreign[1])
		}
		state.Reports[node] = rec
	}
	return state
}

func TestSeparateSentinelPassword(t *testing.T) {
	given := Ask{Fleet: "shop", Group: "sessions", Passwords: []string{"own", "digest"}}
	f := Find(separatePassword("own", nil), given)
	if len(f.Refused) > 0 || f.Password != "digest" || f.SentinelPassword != "own" || !f.Adoption.SentinelPassword {
		t.Fatalf("found %+v", f)
	}
	for digest, want := range map[string]bool{"own": true, "digest": false} {
		if _, same := Still(separatePassword(digest, nil), f.Spec, f.Adoption); same != want {
			t.Errorf("with the sentinel password %q, Still returns %t", digest, same)
		}
	}
	for want, edit := range map[string]func(*fleet.Report, *fleet.Unmanaged){
		"require different passwords": func(_ *fleet.Report, s *fleet.Unmanaged) { s.Password = "digest" },
		"its own sentinels first":     func(_ *fleet.Report, s *fleet.Unmanaged) { s.Sentinel.Watches = 2 },
	} {
		if got := strings.Join(Find(separatePassword("own", edit), given).Refused, "; "); !strings.Contains(got, want) {
			t.Errorf("refused with %q, want %q", got, want)
		}
	}
}
