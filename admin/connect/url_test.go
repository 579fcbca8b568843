package connect

import (
	"net/url"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestConnectionURLEscapesThePassword(t *testing.T) {
	const password = `p@ss:/?#[]%+ &;=$,"é`
	e := Endpoint{TLS: true, Addresses: []fleet.Addr{{Host: "fd00::1", Port: 7379}}}
	text := connectionURL(e, "", password)
	u, err := url.Parse(text)
	errtest.Must(t, err)
	if got, _ := u.User.Password(); got != password || u.User.Username() != "default" || u.Scheme != "rediss" || u.Host != "[fd00::1]:7379" {
		t.Errorf("%s is read as %#v", text, u)
	}
	if strings.ContainsAny(text, "+&;=$, ") {
		t.Errorf("%s has a reserved character", text)
	}
	if got := connectionURL(e, "shop", ""); got != "rediss://shop@[fd00::1]:7379" {
		t.Errorf("without a password: %s", got)
	}
}

func TestOnlySomeEndpointsNeedACertificate(t *testing.T) {
	for want, optional := range map[string][]bool{
		"dns master":                 {true, true},
		"proxy proxy-dns dns master": {true, false},
	} {
		server := fleet.InstanceGoal{Group: "main", Assigned: fleet.Running, TLS: fleet.TLSMode{Stage: fleet.TLSOn, Step: 1}}
		state := admin.State{Name: "shop", Records: fleet.State{Proxies: map[string]fleet.ProxyRecord{},
			Goals: map[string]fleet.Goal{"n1": {Instances: []fleet.InstanceGoal{server}}}}}
		a := fleet.Assessment{Master: &fleet.MasterStatus{Addr: fleet.Addr{Host: "10.0.0.1", Port: 6379}}}
		for i, host := range []string{"10.0.0.1", "10.0.0.2"} {
			a.Proxies = append(a.Proxies, fleet.ProxyStatus{Name: host, Address: fleet.Addr{Host: host, Port: 7379}, OK: true})
			state.Records.Proxies[host] = fleet.ProxyRecord{Report: fleet.ProxyReport{OptionalClientCerts: optional[i]}}
		}
		var got []string
		for _, e := range endpoints(state, fleet.GroupSpec{Name: "main"}, a) {
			if e.ClientCertificate {
				got = append(got, e.Via)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("optional at the proxies: %v; a certificate is needed for %q, want %s", optional, got, want)
		}
	}
}

func TestDefaultEndpoint(t *testing.T) {
	proxy := func(name, host string, edit func(*fleet.ProxyStatus)) fleet.ProxyStatus {
		p := fleet.ProxyStatus{Name: name, Address: fleet.Addr{Host: host, Port: 7379}, OK: true}
		edit(&p)
		return p
	}
	healthy := func(*fleet.ProxyStatus) {}
	for name, c := range map[string]struct {
		master, hostname string
		proxies          []fleet.ProxyStatus
		want             string
	}{
		"no proxy": {master: "10.0.0.1", want: "master.shop-main.service.consul:6379"},
		"a lab":    {master: "127.0.0.11", want: "127.0.0.11:6379"},
		"a healthy proxy before a failing one": {master: "10.0.0.1", want: "10.0.0.2:7379", proxies: []fleet.ProxyStatus{
			proxy("a", "10.0.0.1", func(p *fleet.ProxyStatus) { p.OK = false }), proxy("b", "10.0.0.2", healthy)}},
		"a stopped proxy": {master: "10.0.0.1", want: "master.shop-main.service.consul:6379", proxies: []fleet.ProxyStatus{
			proxy("a", "10.0.0.1", func(p *fleet.ProxyStatus) { p.State = "stopped" })}},
		"a local proxy": {master: "10.0.0.1", want: "master.shop-main.service.consul:6379", proxies: []fleet.ProxyStatus{
			proxy("a", "127.0.0.1", func(p *fleet.ProxyStatus) { p.Local = true })}},
		"a virtual address": {master: "10.0.0.1", want: "10.0.0.50:7379", proxies: []fleet.ProxyStatus{
			proxy("a", "10.0.0.1", func(p *fleet.ProxyStatus) { p.Virtual = "10.0.0.50" })}},
		"a Kubernetes Service": {master: "10.0.0.1", hostname: "shop.prod.svc", want: "shop.prod.svc:7379",
			proxies: []fleet.ProxyStatus{proxy("a", "10.1.0.1", healthy)}},
		"a shared name": {master: "10.0.0.1", hostname: "redis.example.com", want: "redis.example.com:7379",
			proxies: []fleet.ProxyStatus{proxy("a", "10.1.0.1", healthy), proxy("b", "10.1.0.2", healthy)}},
	} {
		t.Run(name, func(t *testing.T) {
			state := admin.State{Name: "shop", Records: fleet.State{Proxies: map[string]fleet.ProxyRecord{}}}
			for _, p := range c.proxies {
				state.Records.Proxies[p.Name] = fleet.ProxyRecord{Report: fleet.ProxyReport{Endpoints: fleet.Endpoints{Hostname: c.hostname}}}
			}
			a := fleet.Assessment{Master: &fleet.MasterStatus{Addr: fleet.Addr{Host: c.master, Port: 6379}}, Proxies: c.proxies}
			e, found := chooseEndpoint(endpoints(state, fleet.GroupSpec{Name: "main", Service: "shop-main", Port: 6379}, a), "")
			if !found || e.Addresses[0].String() != c.want {
				t.Errorf("chose %+v, want %s", e, c.want)
			}
		})
	}
}
