package fleet

import (
	"fmt"
	"strings"
	"testing"
)

func restricted(rules string) GroupSpec {
	return GroupSpec{Name: "main", Nodes: []string{"n1"}, DefaultUser: &DefaultUserSpec{Commands: []string{rules}}}
}

func TestDefaultUserValidation(t *testing.T) {
	ownOff, site := func(g *GroupSpec) { g.OwnUsers = new(false) }, func(g *GroupSpec) { g.Site = &SiteSpec{} }
	for _, c := range []struct {
		rules, want string
		edit        func(*GroupSpec)
	}{
		{"+@all -@dangerous +info -@scripting -hgetall", "", nil},
		{"+@all -flushall -flushdb -keys", "", ownOff},
		{"-keys", `the first rule must be "+@all"`, nil},
		{"+@all ~cart:*", "not a valid rule", nil},
		{"+@all >hunter2", "password rules are not allowed", nil},
		{"+@all -DEL", "loads its AOF", nil},
		{"+@all -json.set", "loads its AOF", nil},
		{"+@all -@write", "loads its AOF", nil},
		{"+@all nocommands +get", "loads its AOF", nil},
		{"+@all -select", "proxies need", nil},
		{"+@all -config|set", "own_users = false", ownOff},
		{"+@all -@admin", "the sites run", site},
	} {
		g, v := restricted(c.rules), &validator{}
		if c.edit != nil {
			c.edit(&g)
		}
		v.users("group[0]", g)
		got := fmt.Sprint(v.errs)
		if !strings.Contains(got, c.want) || c.want == "" && len(v.errs) > 0 || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %s, want %q", c.rules, got, c.want)
		}
	}
}

// TestDefaultUserStages checks that default is restricted last and regains its permissions first. "!" marks the
// steps in which proxies avoid it.
func TestDefaultUserStages(t *testing.T) {
	u := &Users{}
	for _, c := range []struct {
		rules string
		own   OwnUsers
		want  string
	}{
		{"+@all -@admin", OwnUsersUsed, "1[+@all] 2[+@all]! 2[+@all -@admin]! "},
		{"+@all -keys", NoOwnUsers, "2[+@all -keys]! 1[+@all -keys] 0[+@all -keys] "},
		{"+@all -config", OwnUsersUsed, "1[+@all -keys] 2[+@all -keys]! 2[+@all -config]! "},
		{"+@all", NoOwnUsers, "2[+@all]! 1[+@all] 0[+@all] "},
	} {
		got := ""
		for u.NextDefault = restricted(c.rules).DefaultRules(); !u.Settled(c.own) && len(got) < 200; got += " " {
			u.Advance(c.own)
			if got += fmt.Sprintf("%d%s", u.Own, u.Default); u.UserList().AvoidDefault {
				got += "!"
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.rules, got, c.want)
		}
	}
}

func TestDefaultUserNeedsRedis7(t *testing.T) {
	g := restricted("+@all -keys")
	if why := (State{}).CannotHaveUsers(g); why != "" {
		t.Errorf("without an engine version: %q", why)
	}
	g.EngineVersion = "6.2"
	if why := (State{}).CannotHaveUsers(g); !strings.Contains(why, "Redis 6 is on n1") {
		t.Errorf("with Redis 6.2: %q", why)
	}
}
