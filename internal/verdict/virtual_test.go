package verdict

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestVirtualAddress(t *testing.T) {
	proxy := func(alive bool, holds *bool) fleet.ProxyRecord {
		return fleet.ProxyRecord{Alive: alive, Report: fleet.ProxyReport{State: fleet.ProxyServing, Virtual: "10.0.0.10", HoldsVirtual: holds,
			Groups: []fleet.ProxyGroup{{Group: "main", State: fleet.Idle}}}}
	}
	holder, spare, old, gone := proxy(true, new(true)), proxy(true, new(false)), proxy(true, nil), proxy(false, new(true))
	stopped, ofOtherGroup := holder, holder
	stopped.Report.State, ofOtherGroup.Report.Groups = fleet.ProxyStopped, nil
	for _, c := range []struct {
		a, b fleet.ProxyRecord
		ok   bool
		seen string
	}{
		{holder, spare, true, "a has 10.0.0.10"},
		{gone, holder, true, "b has 10.0.0.10"},
		{spare, old, true, "not checked"},
		{holder, holder, false, "is on several nodes: a, b"},
		{spare, spare, false, "no running proxy"},
		{gone, spare, false, "no running proxy"},
		{stopped, spare, false, "no running proxy"},
		{ofOtherGroup, spare, false, "no running proxy"},
	} {
		c.a.Report.Name, c.b.Report.Name = "a", "b"
		checks := WithProxies(fleet.World{Proxies: map[string]fleet.ProxyRecord{"a": c.a, "b": c.b}}, []fleet.Assessment{{Name: "main"}})[0].Checks
		if got := checks[len(checks)-1]; len(checks) != 2 || got.Name != CheckVirtualAddress || got.OK != c.ok || !strings.Contains(got.Seen, c.seen) {
			t.Errorf("got %+v, want %t with %q", checks, c.ok, c.seen)
		}
	}
}
