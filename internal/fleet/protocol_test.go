package fleet

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestUnsupportedDaemons(t *testing.T) {
	t.Parallel()
	agent := func(version string) ReportRecord { return ReportRecord{Alive: true, Report: Report{Version: version}} }
	proxy := func(version string) ProxyRecord {
		return ProxyRecord{Alive: true, Report: ProxyReport{Version: version}}
	}
	state := State{
		Leader: new("c1"), UnsupportedLeader: true,
		Reports: map[string]ReportRecord{
			"old": agent(""), "released": agent("0.5.0+git20270107"), "offline": {},
			"current": {Alive: true, Report: Report{Protocol: Protocol}},
		},
		Proxies: map[string]ProxyRecord{
			"a": proxy("0.4.0+git20270105"), "b": proxy("0.5.0"),
			"c": proxy("0.5.0+git20270107"), "d": proxy("0.6.0"), "e": proxy("0.10.0"),
		},
	}
	want := []string{"coordinator c1", "the agent on old", "proxy a", "proxy b"}
	if got := state.UnsupportedDaemons(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestReportsHaveTheFlagsOf060 lists the JSON names of that release's Report and ProxyReport.
func TestReportsHaveTheFlagsOf060(t *testing.T) {
	t.Parallel()
	const agent = "tls secure_site lost_after synchronous stats modules socket spare_checks secure_adoption default_user " +
		"sentinel_access fault_responses cutover"
	for name, tc := range map[string]struct {
		report any
		flags  string
	}{
		"agent":                 {Report{Format: Format}, agent},
		"agent in a group view": {NodeView{Report: &Report{Format: Format}}.Report, agent},
		"proxy":                 {ProxyReport{Format: Format}, "default_user synchronous samples cutover"},
	} {
		value, err := json.Marshal(tc.report)
		errtest.Must(t, err)
		var stored map[string]any
		errtest.Must(t, json.Unmarshal(value, &stored))
		for flag := range strings.FieldsSeq(tc.flags) {
			if stored["knows_"+flag] != true || stored["format"] != float64(Format) {
				t.Errorf("%s: knows_%s or the format is missing from %s", name, flag, value)
			}
		}
	}
}
