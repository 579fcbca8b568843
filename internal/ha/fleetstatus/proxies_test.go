package fleetstatus

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestProxies(t *testing.T) {
	one, two, three := fleet.Addr{Host: "10.0.0.1", Port: 6379}, fleet.Addr{Host: "10.0.0.2", Port: 6379}, fleet.Addr{Host: "10.0.0.3", Port: 6379}
	proxy := func(alive bool, state fleet.ProxyState, leading fleet.RouteStatus, why string, masters ...fleet.Addr) fleet.ProxyRecord {
		return fleet.ProxyRecord{Alive: alive, Report: fleet.ProxyReport{State: state, Endpoints: fleet.Endpoints{Address: "10.0.1.1"}, Groups: []fleet.ProxyGroup{{Group: "main", State: leading, Why: why, Masters: masters}}}}
	}
	leads := func(masters ...fleet.Addr) fleet.ProxyRecord {
		return proxy(true, fleet.ProxyServing, fleet.RouteActive, "", masters...)
	}
	stalled := func(alive bool) fleet.ProxyRecord {
		p := proxy(alive, fleet.ProxyServing, fleet.RouteActive, "", one)
		p.Report.Groups[0].Unanswered = "no reply"
		return p
	}
	main := fleet.Assessment{Name: "main", Master: &fleet.MasterStatus{Addr: one}}
	cluster := fleet.Assessment{Name: "main", Shards: []fleet.ShardStatus{{Master: &fleet.MasterStatus{Addr: one}}, {Master: &fleet.MasterStatus{Addr: two}}}}
	for _, c := range []struct {
		group fleet.Assessment
		a, b  fleet.ProxyRecord
		ok    bool
		seen  string
	}{
		{main, leads(one), proxy(true, fleet.ProxyServing, fleet.RouteIdle, ""), true, "a is routing, b is idle"},
		{main, fleet.ProxyRecord{Alive: true, Problem: "garbage"}, proxy(true, fleet.ProxyServing, fleet.RouteIdle, ""), true, "b is idle"},
		{main, leads(one), proxy(false, fleet.ProxyServing, fleet.RouteActive, "", two), true, "a is routing, b is gone (its Consul session has ended)"},
		{main, leads(one), proxy(true, fleet.ProxyServing, fleet.RouteWrong, "no master"), true, "a is routing, b is not routing (no master)"},
		{main, leads(one), leads(two), false, "a is routing, b is routing (its target 10.0.0.2:6379 is not a known master)"},
		{main, proxy(true, fleet.ProxyLeaving, fleet.RouteActive, "", one), proxy(false, fleet.ProxyStopped, fleet.RouteActive, "", one), false, "a is leaving, b is stopped"},
		{main, leads(one), stalled(true), false, "a is routing, b is routing (does not answer: no reply)"},
		{main, leads(one), stalled(false), true, "a is routing, b is gone (its Consul session has ended)"},
		{cluster, leads(two, one), leads(one), true, "a is routing, b is routing"},
		{cluster, leads(one, three), leads(one, two), false, "a is routing (its target 10.0.0.3:6379 is not a known master), b is routing"},
		{fleet.Assessment{Name: "main"}, leads(one), leads(one), true, "a is routing, b is routing"},
	} {
		c.a.Report.Name, c.b.Report.Name = "a", "b"
		groups := []fleet.Assessment{c.group, {Name: "other"}}
		got := WithProxies(fleet.State{Proxies: map[string]fleet.ProxyRecord{"a": c.a, "b": c.b}}, groups)
		if checks := got[0].Checks; len(checks) != 1 || checks[0].OK != c.ok || checks[0].Seen != c.seen {
			t.Errorf("got %+v, want %t with %q", checks, c.ok, c.seen)
		}
		if p := got[0].Proxies[0]; p.Address != (fleet.Addr{}) {
			t.Errorf("without a port it is at %s", p.Address)
		}
		if !cmp.Equal(groups[0], c.group) || !cmp.Equal(got[1], groups[1]) {
			t.Errorf("what was given is changed, or a group without proxies: %+v, %+v", groups[0], got[1])
		}
	}
}

// TestProxyLockout checks that one proxy unable to serve named users fails the check, even if
// another is healthy.
func TestProxyLockout(t *testing.T) {
	users, key := []fleet.UserSpec{{Name: "shop"}}, "age1now"
	own, noOwn := fleet.UserList{Users: users, Own: fleet.OwnUsersUsed}, fleet.UserList{Users: users}
	certified := fleet.UserList{Users: []fleet.UserSpec{{Name: "shop", Certificate: true}}}
	idle := func(keys ...string) fleet.ProxyGroup { return fleet.ProxyGroup{State: fleet.RouteIdle, Keys: keys} }
	leads := fleet.ProxyGroup{State: fleet.RouteActive}
	lockedOut := fleet.ProxyGroup{State: fleet.RouteWrong, LockedOut: true, Why: "refused"}
	record := func(alive bool, g fleet.ProxyGroup) fleet.ProxyRecord {
		g.Group = "main"
		report := fleet.ProxyReport{State: fleet.ProxyServing, Groups: []fleet.ProxyGroup{g}}
		return fleet.ProxyRecord{Alive: alive, Report: report}
	}
	for name, c := range map[string]struct {
		users fleet.UserList
		proxy fleet.ProxyRecord
		why   string
	}{
		"no users":             {fleet.UserList{Own: fleet.OwnUsersUsed}, record(true, lockedOut), ""},
		"certificates only":    {certified, record(true, idle()), ""},
		"no key":               {own, record(true, idle()), fleet.ProxyNeedsKey},
		"no key, and gone":     {own, record(false, idle()), ""},
		"an old key":           {own, record(true, idle("age1old")), fleet.ProxyNeedsKey},
		"login on its way":     {own, record(true, idle(key)), ""},
		"no own users":         {noOwn, record(true, idle(key)), fleet.ProxyNeedsPassword},
		"a client's password":  {own, record(true, leads), ""},
		"an outdated password": {own, record(true, lockedOut), "refused"},
	} {
		got := WithProxies(fleet.State{
			Control: &fleet.Control{Recipient: key},
			Groups:  map[string]fleet.Group{"main": {UserList: c.users}},
			Proxies: map[string]fleet.ProxyRecord{"a": c.proxy, "b": record(true, leads)},
		}, []fleet.Assessment{{Name: "main"}})[0]
		check, fails := got.Checks[0], c.why != ""
		if check.OK == fails || !strings.Contains(check.Seen, c.why) || fails && got.Proxies[0].OK {
			t.Errorf("%s: got %+v, want %q", name, check, c.why)
		}
	}
}

// TestProxyMustHoldReplies checks that one proxy that ignores synchronous durability fails the check.
func TestProxyMustHoldReplies(t *testing.T) {
	proxy := func(holds bool) fleet.ProxyRecord {
		return fleet.ProxyRecord{Alive: true, Report: fleet.ProxyReport{State: fleet.ProxyServing,
			Groups: []fleet.ProxyGroup{{Group: "main", Port: 7379, State: fleet.RouteActive, Synchronous: holds, ConfirmationMS: 2}}}}
	}
	for why, b := range map[string]fleet.ProxyRecord{"": proxy(true), "route": proxy(false)} {
		state := fleet.State{Proxies: map[string]fleet.ProxyRecord{"a": proxy(true), "b": b}}
		a := WithProxies(state, []fleet.Assessment{{Name: "main", InSync: &fleet.InSyncReport{}}})[0]
		if p := a.Proxies[1]; p.OK != (why == "") || a.Checks[0].OK != p.OK || !strings.Contains(p.Why, why) || p.OK != (p.ConfirmationMS == 2) {
			t.Errorf("%q: %+v, %+v", why, p, a.Checks)
		}
	}
}
