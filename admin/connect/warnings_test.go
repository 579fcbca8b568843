package connect

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestMayQuerySlotMap(t *testing.T) {
	for rules, want := range map[string]bool{
		"+@read +@write +@connection":                         false,
		"+@all -@admin -@dangerous":                           true,
		"+@read +CLUSTER|shards":                              true,
		"+@all -cluster":                                      false,
		"+@all -cluster|slots":                                true,
		"+cluster|nodes -@slow":                               false,
		"+@all -cluster|slots -cluster|shards -cluster|nodes": false,
	} {
		if got := mayQuerySlotMap(strings.Fields(rules)); got != want {
			t.Errorf("%s: %v", rules, got)
		}
	}
}

func TestWarningsDependOnUserAndAddress(t *testing.T) {
	g := fleet.GroupSpec{Name: "main", Users: []fleet.UserSpec{{Name: "shop", Commands: []string{"+@read"}}}}
	proxy := func(hasLogin bool) fleet.ProxyRecord {
		return fleet.ProxyRecord{Alive: true, Report: fleet.ProxyReport{Groups: []fleet.ProxyGroup{{Group: "main", PasswordFile: hasLogin}}}}
	}
	state := fleet.State{Groups: map[string]fleet.Group{"main": {UserList: fleet.UserList{Users: g.Users}}},
		Proxies: map[string]fleet.ProxyRecord{"good": proxy(true), "keyless": proxy(false)}}
	for _, c := range []struct {
		e          Endpoint
		user, want string
	}{
		{Endpoint{Via: viaCluster}, "shop", `user "shop" may not query the slot map`},
		{Endpoint{Via: viaCluster}, "", ""},
		{Endpoint{Via: "proxy", proxies: []string{"good", "keyless"}}, "shop", "proxy keyless cannot serve the named users"},
		{Endpoint{Via: "proxy", proxies: []string{"good", "keyless"}}, "", ""},
		{Endpoint{Via: "local", proxies: []string{"good"}}, "shop", ""},
		{Endpoint{Via: viaSentinel}, "shop", ""},
	} {
		got := strings.Join(endpointWarnings(state, g, c.e, c.user), "\n")
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q via %s: %q", c.user, c.e.Via, got)
		}
	}
}
