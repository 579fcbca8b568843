package fleetstatus

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestVirtualAddress(t *testing.T) {
	proxy := func(alive bool, holds *bool) fleet.ProxyRecord {
		return fleet.ProxyRecord{Alive: alive, Report: fleet.ProxyReport{State: fleet.ProxyServing, Virtual: "10.0.0.10", HoldsVirtual: holds,
			Groups: []fleet.ProxyGroup{{Group: "main", State: fleet.RouteIdle}}}}
	}
	holder, spare, gone := proxy(true, new(true)), proxy(true, new(false)), proxy(false, new(true))
	stopped, ofOtherGroup := holder, holder
	stopped.Report.State, ofOtherGroup.Report.Groups = fleet.ProxyStopped, nil
	for _, c := range []struct {
		a, b fleet.ProxyRecord
		ok   bool
		seen string
	}{
		{holder, spare, true, "a has 10.0.0.10"},
		{gone, holder, true, "b has 10.0.0.10"},
		{holder, holder, false, "is on several nodes: a, b"},
		{spare, spare, false, "no running proxy"},
		{gone, spare, false, "no running proxy"},
		{stopped, spare, false, "no running proxy"},
		{ofOtherGroup, spare, false, "no running proxy"},
	} {
		c.a.Report.Name, c.b.Report.Name = "a", "b"
		checks := WithProxies(fleet.State{Proxies: map[string]fleet.ProxyRecord{"a": c.a, "b": c.b}}, []fleet.Assessment{{Name: "main"}})[0].Checks
		if got := checks[len(checks)-1]; len(checks) != 2 || got.Name != CheckVirtualAddress || got.OK != c.ok || !strings.Contains(got.Seen, c.seen) {
			t.Errorf("got %+v, want %t with %q", checks, c.ok, c.seen)
		}
	}
}

// TestProxyOnAnOfflineNode covers the time between the loss of a node and the end of its proxy's session.
func TestProxyOnAnOfflineNode(t *testing.T) {
	for _, alive := range []bool{true, false} {
		state := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Alive: alive}}, Proxies: map[string]fleet.ProxyRecord{}}
		for _, name := range []string{"app", "n1"} {
			state.Proxies[name] = fleet.ProxyRecord{Alive: true, Report: fleet.ProxyReport{Name: name, State: fleet.ProxyServing,
				Virtual: "10.0.0.9", HoldsVirtual: new(true), Groups: []fleet.ProxyGroup{{Group: "main", State: fleet.RouteIdle}}}}
		}
		a := WithProxies(state, []fleet.Assessment{{Name: "main"}})[0]
		if app, n1 := a.Proxies[0], a.Proxies[1]; app.Why != "" || !n1.OK || strings.Contains(n1.Why, "last reported") == alive {
			t.Errorf("agent alive %t: %+v", alive, a.Proxies)
		}
		if c := a.Checks[1]; c.OK || strings.Contains(c.Seen, "app, n1 (as last reported") == alive {
			t.Errorf("agent alive %t: %+v", alive, c)
		}
	}
}
