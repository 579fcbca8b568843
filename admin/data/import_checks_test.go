package data

import (
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func wantBlocker(t *testing.T, name string, got []string, want string) {
	t.Helper()
	if text := strings.Join(got, "\n"); len(got) != min(len(want), 1) || !strings.Contains(text, want) {
		t.Errorf("%s: got %q, want %q", name, text, want)
	}
}

func TestProxyMoveBlockers(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*fleet.ProxyRecord)
		want string
	}{
		"ready":       {func(*fleet.ProxyRecord) {}, ""},
		"unconcerned": {func(p *fleet.ProxyRecord) { p.Alive, p.Report.Groups = false, nil }, ""},
		"offline":     {func(p *fleet.ProxyRecord) { p.Alive = false }, "redfleet proxy forget p1"},
		"not allowed": {func(p *fleet.ProxyRecord) { p.Report.Groups = p.Report.Groups[:1] }, "add it to groups"},
		"no key":      {func(p *fleet.ProxyRecord) { p.Report.Groups[0].Keys = []string{"k"} }, "no key for group new"},
		"not routing": {func(p *fleet.ProxyRecord) { p.Report.Groups[1].State = fleet.RouteWrong }, "cannot serve group new"},
	} {
		p := fleet.ProxyRecord{Alive: true, Report: fleet.ProxyReport{State: fleet.ProxyServing,
			Groups: []fleet.ProxyGroup{{Group: "old"}, {Group: "new"}}}}
		c.edit(&p)
		wantBlocker(t, name, proxyMoveBlockers(fleet.State{Proxies: map[string]fleet.ProxyRecord{"p1": p}}, "old", "new"), c.want)
	}
}

func TestAccessBlockers(t *testing.T) {
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	seal := func(p secret.Password) string {
		sealed, err := secret.Encrypt(key.Recipient(), p)
		errtest.Must(t, err)
		return sealed
	}
	one, err := secret.GeneratePassword(rand.Reader)
	errtest.Must(t, err)
	two, err := secret.GeneratePassword(rand.Reader)
	errtest.Must(t, err)
	now, on := time.Now(), fleet.TLSMode{Stage: fleet.TLSOn}
	build := func(group string) fleet.Secret {
		return fleet.Secret{Group: group, Sealed: seal(one),
			Users: &fleet.Users{All: []fleet.User{{UserSpec: fleet.UserSpec{Name: "app", Commands: []string{"+get"}}, Sealed: seal(two)}}},
			TLS:   &fleet.Certificates{Clients: []fleet.ClientCertificate{{ID: "c1", Name: "web", Ends: now.Add(time.Hour)}}}}
	}
	for name, c := range map[string]struct {
		edit func(from, to *fleet.Secret)
		want string
	}{
		"the same":        {func(_, _ *fleet.Secret) {}, ""},
		"an adopted hash": {func(from, _ *fleet.Secret) { from.Users.All[0].Sealed = seal(secret.Hashed(two.Hashes()...)) }, ""},
		"password":        {func(_, to *fleet.Secret) { to.Sealed = seal(two) }, "credentials rotate new --password-file"},
		"rotation":        {func(from, _ *fleet.Secret) { from.Former = seal(two) }, "credentials finish old"},
		"user's password": {func(_, to *fleet.Secret) { to.Users.All[0].Sealed = seal(one) }, "rotate new --user app"},
		"user's rules":    {func(_, to *fleet.Secret) { to.Users.All[0].Keys = []string{"~*"} }, "user app is missing or has other rules"},
		"no users":        {func(_, to *fleet.Secret) { to.Users = nil }, "user app is missing"},
		"another user":    {func(from, _ *fleet.Secret) { from.Users = nil }, "only group new has the user app"},
		"default rules":   {func(from, _ *fleet.Secret) { from.Users.Default = fleet.DefaultRules{"+@all", "-keys"} }, "default_user"},
		"certificate":     {func(_, to *fleet.Secret) { to.TLS.Clients[0].Revoked = now }, "tls issue new c1 --from old"},
		"revoked":         {func(from, to *fleet.Secret) { from.TLS.Clients[0].Revoked, to.TLS.Clients = now, nil }, ""},
		"adopted CA":      {func(from, to *fleet.Secret) { from.TLS.Clients[0].Name, to.TLS.Clients = fleet.AdoptedCA, nil }, "not copied"},
	} {
		from, to := build("old"), build("new")
		c.edit(&from, &to)
		got, err := loginBlockers(key, from, to)
		errtest.Must(t, err)
		wantBlocker(t, name, append(got, tlsBlockers(on, on, from, to, now)...), c.want)
	}
	wantBlocker(t, "TLS mode", tlsBlockers(fleet.TLSMode{}, on, build("old"), build("new"), now), `old has tls = "off", but group new has "on"`)
}
