package assess_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestCertificates(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	left := func(d time.Duration) time.Time { return at.Now().Add(d) }
	own := func(edit func(*fleet.CertificateReport)) func(fleet.State) {
		return func(w fleet.State) { edit(at.Redis(w, "n2").Certificate) }
	}
	ends := func(d time.Duration) func(fleet.State) {
		return own(func(c *fleet.CertificateReport) { c.Ends = left(d) })
	}
	for name, tc := range map[string]struct {
		edit       func(fleet.State)
		says, soon string
	}{
		"well":               {func(fleet.State) {}, "true valid on 6 instances", ""},
		"refused":            {own(func(c *fleet.CertificateReport) { c.Refused = "is of another group" }), "false the certificate of redis-main-6379 on n2 is of another group", ""},
		"not renewed":        {own(func(c *fleet.CertificateReport) { c.Problem = "no room" }), "false the certificate of redis-main-6379 on n2 cannot be renewed: no room", ""},
		"half of its life":   {ends(7 * day), "true", ""},
		"less":               {ends(7*day - 1), "true", "redis-main-6379 on n2"},
		"ended":              {ends(-1), "false the certificate of redis-main-6379 on n2 expired", "redis-main-6379 on n2"},
		"with its machine":   {func(w fleet.State) { ends(-1)(w); at.Kill(w, "n2") }, "true valid on 4 instances", ""},
		"its agent alone":    {func(w fleet.State) { ends(-1)(w); at.Edit(w, "n2", func(r *fleet.ReportRecord) { r.Alive = false }) }, "false", "redis-main-6379 on n2"},
		"a sentinel's":       {func(w fleet.State) { at.SentinelOn(w, "n1").Certificate.Ends = left(100 * day) }, "true", "sentinel-main-26379 on n1"},
		"one speaks clear":   {func(w fleet.State) { at.SentinelOn(w, "n1").Certificate = nil }, "true valid on 5 instances", ""},
		"one is not told of": {func(w fleet.State) { at.SentinelOn(w, "n1").ID = "other" }, "true valid on 5 instances", ""},
		"the CA's":           {func(w fleet.State) { w.Groups[at.Group].Certified.Ends = left(29 * day) }, "true", "ca"},
		"the CA has ended":   {func(w fleet.State) { w.Groups[at.Group].Certified.Ends = left(-1) }, "false the fleet CA", "ca"},
		"clients'": {func(w fleet.State) {
			w.Groups[at.Group].Certified.Clients = map[string]time.Time{"a": left(6 * day), "b": left(day), "gone": left(-1), "well": left(8 * day)}
		}, "true", "b, a"},
		"back to plaintext": {func(w fleet.State) { ends(-1)(w); at.EditGroup(w, func(g *fleet.Group) { g.TLS.Stage = fleet.TLSOff }) }, "none", ""},
		"no issuer yet":     {func(w fleet.State) { at.EditGroup(w, func(g *fleet.Group) { g.Certified = nil }) }, "none", ""},
	} {
		w := at.Healthy(fleet.Sentinel, 3)
		at.EditGroup(w, func(g *fleet.Group) {
			g.TLS.Stage, g.Certified = fleet.TLSOn, &fleet.Certified{CertificatesSpec: fleet.CertificatesSpec{Life: fleet.DefaultCertificateLife}, Authority: "ca", Ends: left(900 * day)}
		})
		for node := range w.Reports {
			at.Redis(w, node).Certificate, at.SentinelOn(w, node).Certificate = &fleet.CertificateReport{Ends: left(10 * day)}, &fleet.CertificateReport{Ends: left(300 * day)}
		}
		tc.edit(w)
		a, says := assess.Group(w, at.Group), "none"
		if i := slices.IndexFunc(a.Checks, func(c fleet.Check) bool { return c.Name == assess.CheckCertificates }); i >= 0 {
			says = strconv.FormatBool(a.Checks[i].OK) + " " + a.Checks[i].Seen
		}
		var soon []string
		for _, c := range a.Certificates {
			if c.Soon {
				soon = append(soon, c.Name)
			}
		}
		if !strings.HasPrefix(says, tc.says) || strings.Join(soon, ", ") != tc.soon {
			t.Errorf("%s: %s; soon: %q", name, says, soon)
		}
	}
}
