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
		return func(state fleet.State) { edit(at.Redis(state, "n2").Certificate) }
	}
	ends := func(d time.Duration) func(fleet.State) {
		return own(func(c *fleet.CertificateReport) { c.Ends = left(d) })
	}
	for name, tc := range map[string]struct {
		edit          func(fleet.State)
		message, soon string
	}{
		"well":             {func(fleet.State) {}, "true valid on 6 instances", ""},
		"refused":          {own(func(c *fleet.CertificateReport) { c.Refused = "is of another group" }), "false the certificate of redis-main-6379 on n2 is of another group", ""},
		"not renewed":      {own(func(c *fleet.CertificateReport) { c.Problem = "no room" }), "false the certificate of redis-main-6379 on n2 cannot be renewed: no room", ""},
		"half of its life": {ends(7 * day), "true", ""},
		"less":             {ends(7*day - 1), "true", "redis-main-6379 on n2"},
		"ended":            {ends(-1), "false the certificate of redis-main-6379 on n2 expired", "redis-main-6379 on n2"},
		"with its machine": {func(state fleet.State) { ends(-1)(state); at.Kill(state, "n2") }, "true valid on 4 instances", ""},
		"its agent alone": {func(state fleet.State) {
			ends(-1)(state)
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Alive = false })
		}, "false", "redis-main-6379 on n2"},
		"a sentinel's":        {func(state fleet.State) { at.SentinelOn(state, "n1").Certificate.Ends = left(100 * day) }, "true", "sentinel-main-26379 on n1"},
		"one speaks clear":    {func(state fleet.State) { at.SentinelOn(state, "n1").Certificate = nil }, "true valid on 5 instances", ""},
		"one is not reported": {func(state fleet.State) { at.SentinelOn(state, "n1").ID = "other" }, "true valid on 5 instances", ""},
		"the CA's":            {func(state fleet.State) { state.Groups[at.Group].Certified.Ends = left(29 * day) }, "true", "ca"},
		"the CA has ended":    {func(state fleet.State) { state.Groups[at.Group].Certified.Ends = left(-1) }, "false the fleet CA", "ca"},
		"clients'": {func(state fleet.State) {
			state.Groups[at.Group].Certified.Clients = map[string]time.Time{"a": left(6 * day), "b": left(day), "gone": left(-1), "well": left(8 * day)}
		}, "true", "b, a"},
		"back to plaintext": {func(state fleet.State) {
			ends(-1)(state)
			at.EditGroup(state, func(g *fleet.Group) { g.TLS.Stage = fleet.TLSOff })
		}, "none", ""},
		"no issuer yet": {func(state fleet.State) { at.EditGroup(state, func(g *fleet.Group) { g.Certified = nil }) }, "none", ""},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		at.EditGroup(state, func(g *fleet.Group) {
			g.TLS.Stage, g.Certified = fleet.TLSOn, &fleet.Certified{CertificatesSpec: fleet.CertificatesSpec{Life: fleet.DefaultCertificateLife}, Authority: "ca", Ends: left(900 * day)}
		})
		for node := range state.Reports {
			at.Redis(state, node).Certificate, at.SentinelOn(state, node).Certificate = &fleet.CertificateReport{Ends: left(10 * day)}, &fleet.CertificateReport{Ends: left(300 * day)}
		}
		tc.edit(state)
		a, message := assess.Group(state, at.Group), "none"
		if i := slices.IndexFunc(a.Checks, func(c fleet.Check) bool { return c.Name == assess.CheckCertificates }); i >= 0 {
			message = strconv.FormatBool(a.Checks[i].OK) + " " + a.Checks[i].Seen
		}
		var soon []string
		for _, c := range a.Certificates {
			if c.Soon {
				soon = append(soon, c.Name)
			}
		}
		if !strings.HasPrefix(message, tc.message) || strings.Join(soon, ", ") != tc.soon {
			t.Errorf("%s: %s; soon: %q", name, message, soon)
		}
	}
}

func TestEachClientCertificateIsListed(t *testing.T) {
	state := at.Healthy(fleet.Sentinel, 3)
	issued := func(name, id string, days int) fleet.ClientCertificate {
		return fleet.ClientCertificate{Name: name, ID: id, Ends: state.Now.AddDate(0, 0, days)}
	}
	at.EditGroup(state, func(g *fleet.Group) {
		g.TLS.Stage, g.Certified = fleet.TLSOn, &fleet.Certified{Ends: state.Now.AddDate(1, 0, 0), Issued: []fleet.ClientCertificate{
			issued("shop", "new", 90), issued("shop", "old", 2), issued("shop", "twin", 90),
			issued("batch", "gone", -1), issued("cron", "due", 3)}}
	})
	var got []string
	for _, c := range assess.Group(state, at.Group).Certificates {
		for word, set := range map[string]bool{" expired": c.Expired, " replaced": c.Replaced, " soon": c.Soon} {
			if set {
				c.ID += word
			}
		}
		if c.Of == fleet.OfClient {
			got = append(got, c.ID)
		}
	}
	if want := "gone expired, old replaced, due soon, new replaced, twin"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
