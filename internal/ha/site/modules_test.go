package site

import (
	"strings"
	"testing"
)

func TestStandbyNeedsTheModulesOfTheOtherSite(t *testing.T) {
	withJSON := func(s *Server) { s.Modules = []string{"ReJSON"} }
	for name, tc := range map[string]struct {
		own   []func(*Server)
		want  Action
		waits bool
	}{
		"a link is dropped": {nil, Park, true},
		"none is made":      {[]func(*Server){parked}, "", true},
		"it has the module": {[]func(*Server){parked, withJSON}, Follow, false},
	} {
		c := standby()
		each(c.Others, withJSON)
		each(c.Own, tc.own...)
		c.Self = c.Own[0]
		steps, waits := c.follow()
		var did Action
		for _, s := range steps {
			did += s.Do
		}
		if did != tc.want || strings.Contains(waits, "module ReJSON") != tc.waits {
			t.Errorf("%s: does %q, and waits with %q", name, did, waits)
		}
	}
}
