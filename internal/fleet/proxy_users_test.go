package fleet

import (
	"strings"
	"testing"
)

func TestProxyWarnings(t *testing.T) {
	t.Parallel()
	users := []UserSpec{{Name: "shop"}}
	own, noOwn := GroupSpec{Name: "main", Users: users}, GroupSpec{Name: "main", Users: users, OwnUsers: new(false)}
	serves := func(g ProxyGroup) ProxyRecord {
		g.Group = "main"
		return ProxyRecord{Alive: true, Report: ProxyReport{Groups: []ProxyGroup{g}}}
	}
	for name, c := range map[string]struct {
		group GroupSpec
		proxy ProxyRecord
		want  string
	}{
		"no users":              {GroupSpec{Name: "main"}, serves(ProxyGroup{}), ""},
		"no key":                {own, serves(ProxyGroup{State: RouteActive}), ProxyNeedsKey},
		"a key":                 {own, serves(ProxyGroup{Keys: []string{"age1"}}), ""},
		"a key, no own users":   {noOwn, serves(ProxyGroup{Keys: []string{"age1"}}), ProxyNeedsPassword},
		"a password file":       {noOwn, serves(ProxyGroup{PasswordFile: true}), ""},
		"serves other groups":   {own, ProxyRecord{Alive: true}, ""},
		"a new group":           {own, ProxyRecord{Alive: true, Report: ProxyReport{Keyless: true}}, ProxyNeedsKey},
		"a proxy that has gone": {own, ProxyRecord{Report: ProxyReport{Keyless: true}}, ""},
	} {
		got := State{Proxies: map[string]ProxyRecord{"app": c.proxy}}.ProxyWarnings(Spec{Groups: []GroupSpec{c.group}})
		if (len(got) == 0) != (c.want == "") || !strings.HasSuffix(strings.Join(got, ""), c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
