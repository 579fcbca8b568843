package site

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestUnlisted(t *testing.T) {
	for name, tc := range map[string]struct {
		edit     func(c *Case, n2 *Server)
		unlisted bool
	}{
		"it lags":                         {func(_ *Case, s *Server) { s.Offset-- }, true},
		"it has everything":               {func(*Case, *Server) {}, false},
		"it needs a full sync":            {func(_ *Case, s *Server) { history("c", 1)(s) }, false},
		"it is attached":                  {func(_ *Case, s *Server) { s.Offset, s.Hidden = 900, false }, false},
		"it does not respond":             {func(_ *Case, s *Server) { silent(s) }, true},
		"it still follows the other site": {func(_ *Case, s *Server) { s.Follows = at("h2") }, true},
		"it has missed the promotion":     {func(_ *Case, s *Server) { marked(1, fleet.SiteStandby)(s) }, true},
		"no master responds":              {func(c *Case, _ *Server) { silent(&c.Own[0]) }, true},
		"the site was never promoted":     {func(c *Case, s *Server) { c.Memory.Turn = 0; silent(s) }, false},
	} {
		c := standby()
		lagging(func(s *Server) { s.Offset = 1000 })(&c)
		c.Memory.Turn = 1
		tc.edit(&c, &c.Own[1])
		if got, known := c.Unlisted(); !known || slices.Contains(got, at("n2")) != tc.unlisted {
			t.Errorf("%s: got %v, %t", name, got, known)
		}
	}
	c := standby()
	c.Memory.Turn, c.Own[2] = 1, Server{}
	if _, known := c.Unlisted(); known {
		t.Error("it decided before every server was queried")
	}
}
