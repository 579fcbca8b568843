package adopt

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func listedUser(name string, commands ...string) fleet.UnmanagedUser {
	return fleet.UnmanagedUser{UserSpec: fleet.UserSpec{Name: name, Commands: commands}, Digests: []string{name + "-digest"}, Sealed: name + "-sealed"}
}

// secured gives the group in state users and TLS, and applies edit to the instances of n2.
func secured(state fleet.State, edit func(server, sentinel *fleet.Unmanaged)) fleet.State {
	for node, rec := range state.Reports {
		server, sentinel := &rec.Report.Foreign[0], &rec.Report.Foreign[1]
		server.Users = []fleet.UnmanagedUser{listedUser("app", "+get", "+set"), listedUser("repl", "+psync")}
		sentinel.Users = []fleet.UnmanagedUser{listedUser("app", "+ping"), listedUser("peer", "+@all")}
		server.Redis.MasterUser, server.Redis.MasterAuth = "repl", "repl-digest"
		for _, u := range []*fleet.Unmanaged{server, sentinel} {
			u.TLS = &fleet.UnmanagedTLS{PeerTrust: fleet.PeerTrust{CA: "ca", AuthClients: "yes"}, Names: []string{node + ".example.com", u.Addr.Host},
				Files: fleet.CertificateFiles{Chain: "/etc/" + node + ".crt", Key: "/etc/" + node + ".key"}}
		}
		if node == "n2" {
			edit(server, sentinel)
		}
	}
	return state
}

// TestSecured checks that users and TLS become an ordinary spec, and that a later change of either blocks the adoption.
func TestSecured(t *testing.T) {
	state := secured(manualSetup(), func(server, _ *fleet.Unmanaged) { slices.Reverse(server.Users[0].Commands) })
	f := Find(state, Ask{Fleet: "shop", Group: "sessions"})
	if len(f.Refused) > 0 {
		t.Fatal(f.Refused)
	}
	want := []fleet.User{
		{UserSpec: fleet.UserSpec{Name: "app", Commands: []string{"+get", "+set"}}, Sealed: "app-sealed", Sentinel: []string{"+ping"}},
		{UserSpec: fleet.UserSpec{Name: "repl", Commands: []string{"+psync"}}, Sealed: "repl-sealed"},
		{UserSpec: fleet.UserSpec{Name: "peer", Commands: []string{"-@all"}}, Sealed: "peer-sealed", Sentinel: []string{"+@all"}},
	}
	if d := cmp.Diff(want, f.Users); d != "" {
		t.Errorf("users (-want +got):\n%s", d)
	}
	g := f.Spec
	if g.TLS != fleet.TLSOn || len(g.Users) != 3 || g.WantsOwnUsers() != fleet.NoOwnUsers ||
		!slices.Equal(g.Certificates.Names, []string{"n1.example.com", "n2.example.com", "n3.example.com"}) {
		t.Errorf("the spec is %+v", g)
	}
	if got := f.Adoption.Instance("n3", fleet.KindRedis).From.Certificate.Key; got != "/etc/n3.key" {
		t.Errorf("the key of n3 is %q", got)
	}
	if _, ok := Still(state, g, f.Adoption); !ok {
		t.Errorf("unchanged: %q", Again(state, g, f.Adoption).Refused)
	}
	for name, edit := range map[string]func(*fleet.GroupSpec){
		"no TLS":         func(g *fleet.GroupSpec) { g.TLS = "" },
		"a user less":    func(g *fleet.GroupSpec) { g.Users = g.Users[1:] },
		"other rules":    func(g *fleet.GroupSpec) { g.Users[0].Keys = []string{"~*"} },
		"internal users": func(g *fleet.GroupSpec) { g.OwnUsers = nil },
	} {
		changed := g
		changed.Users = slices.Clone(g.Users)
		edit(&changed)
		if _, ok := Still(state, changed, f.Adoption); ok {
			t.Errorf("a spec with %s is adopted", name)
		}
	}
}

func TestSecuredRefused(t *testing.T) {
	type unit = *fleet.Unmanaged
	for want, edit := range map[string]func(server, sentinel unit){
		`user "app" differs`:             func(u, _ unit) { u.Users[0].Keys = []string{"~*"} },
		`user "repl" differs`:            func(u, _ unit) { u.Users[1].Digests = []string{"repl-digest", "x"} },
		`user "peer" differs`:            func(_, u unit) { u.Users = u.Users[:1] },
		"not a password of its masteru":  func(u, _ unit) { u.Redis.MasterAuth = "digest" },
		"has an auth-pass":               func(_, u unit) { u.Sentinel.Masters[0].AuthUser = "repl" },
		"does not; enable it on all":     func(_, u unit) { u.TLS = nil },
		"trust different CAs":            func(u, _ unit) { u.TLS.CA = "other" },
		"tls-auth-clients differs":       func(_, u unit) { u.TLS.AuthClients = "no" },
		"7.0 or later for ACL users and": func(u, _ unit) { u.Version = "6.2.14" },
	} {
		if got := strings.Join(Find(secured(manualSetup(), edit), Ask{Fleet: "shop", Group: "sessions"}).Refused, "; "); !strings.Contains(got, want) {
			t.Errorf("refused: %q, want %q", got, want)
		}
	}
	state := secured(manualSetup(), func(_, _ unit) {})
	for _, rec := range state.Reports {
		rec.Report.Foreign[1].Users[0].Digests = []string{"other"}
	}
	if got := strings.Join(Find(state, Ask{Fleet: "shop", Group: "sessions"}).Refused, "; "); !strings.Contains(got, "different passwords on the servers and") {
		t.Errorf("refused: %q", got)
	}
	shared := Find(secured(adopttest.Shared(), func(_, _ unit) {}), Ask{Fleet: "shop", Group: "sessions", MasterName: "mymaster"})
	if got := strings.Join(shared.Refused, "; "); !strings.Contains(got, "its own sentinels first") {
		t.Errorf("refused: %q", got)
	}
}

// TestLockedOut checks that the agents' advice is shown if they cannot log in anywhere.
func TestLockedOut(t *testing.T) {
	for name, tc := range map[string]struct {
		ask  Ask
		kind fleet.Kind
	}{
		"sentinels":      {Ask{}, fleet.KindSentinel},
		"by master name": {Ask{MasterName: "mymaster"}, fleet.KindSentinel},
		"a cluster":      {Ask{}, fleet.KindRedis},
	} {
		locked := fleet.Unmanaged{Unit: "a.service", Kind: tc.kind, Refused: []string{"its user default is disabled"}}
		report := fleet.Report{Node: "n1", Foreign: []fleet.Unmanaged{locked}}
		tc.ask.Group = "main"
		f := Find(fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Alive: true, Report: report}}}, tc.ask)
		if !slices.Contains(f.Refused, "a.service on n1: its user default is disabled") {
			t.Errorf("%s: %q", name, f.Refused)
		}
	}
}
