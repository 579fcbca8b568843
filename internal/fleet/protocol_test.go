package fleet

import (
	"slices"
	"testing"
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
