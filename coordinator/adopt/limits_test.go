package adopt

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLimitsOfTheOldUnit(t *testing.T) {
	state := manualSetup()
	u := &state.Reports["n2"].Report.Foreign[0]
	u.DroppedLimits = map[string][]string{"": {"IPAddressDeny", "MemoryMax"}, "cache": {"MemoryMax"}}
	u.Refused, u.Bind = []string{fleet.NeedsUnitAdoption}, "0.0.0.0"
	for _, c := range []struct{ group, waived, want string }{
		{"sessions", "", "unit's IPAddressDeny, MemoryMax."},
		{"sessions", "MemoryMax", "unit's IPAddressDeny."},
		{"sessions", "MemoryMax IPAddressDeny", ""},
		{"cache", "", "unit's MemoryMax. Put the values that you want under [Service] in /etc/systemd/system/redfleet-redis@cache-6379."},
	} {
		f := Find(state, Ask{Fleet: "shop", Group: c.group, DropLimits: strings.Fields(c.waived)})
		if got := strings.Join(f.Refused, "; "); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, got)
		}
		if _, ok := Still(state, f.Spec, f.Adoption); !ok || f.Adoption.Instance("n2", fleet.KindRedis).From.Bind != "0.0.0.0" {
			t.Errorf("%+v: the coordinator would not adopt the group with its addresses", c)
		}
	}
}
