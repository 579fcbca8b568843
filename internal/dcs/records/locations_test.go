package records

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLocationsReplaceReportedZones(t *testing.T) {
	t.Parallel()
	keys := fleet.KeysOf("shop")
	report := consul.Entry{Key: keys.Report("n1"),
		Value: []byte(`{"format":1,"node":"n1","zone":"worker-7","instances":[{"group":"main"}]}`)}
	for name, c := range map[string]struct {
		locations, zone string
		cordoned        bool
	}{
		"no record":  {"", "worker-7", false},
		"known zone": {`{"format":1,"zones":{"n1":"a","n2":"b"},"cordoned":["n1","n2"]}`, "a", true},
		"no label":   {`{"format":1}`, "", false},
		"unreadable": {`{`, "", false},
	} {
		entries := []consul.Entry{report}
		if c.locations != "" {
			entries = append(entries, consul.Entry{Key: keys.Locations(), Value: []byte(c.locations)})
		}
		state := StateOf("shop", entries, time.Time{})
		view := state.Parts().GroupView(keys, "main", "c1").State(time.Time{})
		for reader, s := range map[string]fleet.State{"fleet": state, "part": state.Parts().Of("main"), "view": view} {
			if s.ZoneOf("n1") != c.zone || s.IsCordoned("n1") != c.cordoned || len(s.Problems) > 0 {
				t.Errorf("%s, %s: zone %q, cordoned %t, problems %v", name, reader, s.ZoneOf("n1"), s.IsCordoned("n1"), s.Problems)
			}
		}
		if view.ZoneOf("n2") != "" || view.IsCordoned("n2") {
			t.Errorf("%s: the group's view shows another group's node", name)
		}
	}
}
