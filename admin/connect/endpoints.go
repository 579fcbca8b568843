package connect

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Endpoint is one way to reach a group.
type Endpoint struct {
	// Via is `virtual`, `proxy`, `proxy-dns`, `outside`, `cluster`, `dns`, `local`, `sentinel` or `master`.
	Via string `json:"via"`
	// Addresses lists alternatives, working ones first. ReadAddresses lists those that route to replicas.
	Addresses     []fleet.Addr `json:"addresses"`
	ReadAddresses []fleet.Addr `json:"read_addresses,omitempty"`
	// TLS is true if clients connect with TLS. ClientCertificate is true if they also need a certificate of their own.
	TLS               bool `json:"tls"`
	ClientCertificate bool `json:"client_certificate"`
	// URL is for the first address, and has no password. Sentinels have none.
	URL string `json:"url,omitempty"`
	// Note describes what clients need, and which failures the address survives.
	Note string `json:"note"`
	// Warnings lists why this address may not work for the user. The top-level list repeats those of the chosen address.
	Warnings []string `json:"warnings,omitempty"`

	// proxies names the proxies behind the addresses.
	proxies []string
}

// The values of Endpoint.Via that defaults and warnings depend on.
const (
	viaCluster  = "cluster"
	viaDNS      = "dns"
	viaSentinel = "sentinel"
	viaMaster   = "master"
)

// endpoints lists the ways to reach a group, the most convenient first.
func endpoints(state admin.State, g fleet.GroupSpec, a fleet.Assessment) []Endpoint {
	mode := state.Records.TLSMode(g.Name)
	virtual := Endpoint{Via: "virtual", TLS: mode.Secure(),
		Note: "The proxies share this address. It follows the master, and survives the loss of a proxy."}
	proxy := Endpoint{Via: "proxy", TLS: mode.Secure(),
		Note: "Each address is one proxy. It follows the master, but is lost with that proxy's host."}
	proxyDNS := Endpoint{Via: "proxy-dns", TLS: mode.Secure(),
		Note: "The name resolves to the running proxies. The client's host must resolve Consul DNS names."}
	outside := Endpoint{Via: "outside", TLS: mode.Secure(),
		Note: "These are the proxies' addresses for clients behind NAT or a load balancer. They follow the master."}
	local := Endpoint{Via: "local", TLS: mode.Secure(),
		Note: "This address follows the master, but works only on hosts that run a local proxy."}
	proxies, onKubernetes := runningProxies(a), false
	for _, p := range proxies {
		report := state.Records.Proxies[p.Name].Report
		needsCertificate := mode.Secure() && !report.OptionalClientCerts
		add := func(e *Endpoint, host string) {
			e.add(p.Name, host, p.Address.Port, p.ReadAddress.Port, needsCertificate)
		}
		if p.Local {
			add(&local, p.Address.Host)
			continue
		}
		add(&virtual, p.Virtual)
		name := report.Hostname
		onKubernetes = onKubernetes || strings.HasSuffix(name, ".svc") // a Service, even if it has one proxy
		if onKubernetes || slices.ContainsFunc(proxies, func(o fleet.ProxyStatus) bool {
			return o.Name != p.Name && state.Records.Proxies[o.Name].Report.Hostname == name
		}) {
			add(&virtual, printableHost(name))
		}
		add(&proxy, p.Address.Host)
		add(&outside, p.Outside)
		outside.add(p.Name, printableHost(report.Balancer.Host), report.Balancer.Port, report.Balancer.ReadPort, needsCertificate)
		if service := fleet.ProxyService(state.Name) + ".service.consul"; len(proxyDNS.Addresses) == 0 {
			proxyDNS.Addresses = []fleet.Addr{{Host: g.Name + "." + service, Port: p.Address.Port}}
			proxyDNS.ReadAddresses = []fleet.Addr{{Host: g.Name + "-read." + service, Port: p.ReadAddress.Port}}
		}
	}
	proxyDNS.ClientCertificate, proxyDNS.proxies = proxy.ClientCertificate, proxy.proxies
	direct := directEndpoints(g, a, mode.Switched())
	all := slices.Concat([]Endpoint{virtual, proxy, proxyDNS, outside}, direct[:1], []Endpoint{local}, direct[1:])
	if g.IsSynchronous() { // any proxy is a better default than an address without the guarantee
		all = append([]Endpoint{virtual, proxy, proxyDNS, outside, local}, direct...)
	}
	return slices.DeleteFunc(all, func(e Endpoint) bool {
		return len(e.Addresses) == 0 || onKubernetes && (e.Via == viaDNS || e.Via == proxyDNS.Via) // it has no Consul
	})
}

// runningProxies returns the proxies that listen for a group, healthy ones first.
func runningProxies(a fleet.Assessment) []fleet.ProxyStatus {
	var healthy, others []fleet.ProxyStatus
	for _, p := range a.Proxies {
		switch {
		case p.Address.Port == 0, p.State == string(fleet.ProxyGone), p.State == string(fleet.ProxyStopped):
		case p.OK && p.Why == "":
			healthy = append(healthy, p)
		default:
			others = append(others, p)
		}
	}
	return append(healthy, others...)
}

// printableHost returns host, or "" if it is no host name. Proxy reports come from application hosts.
func printableHost(host string) string {
	if !fleet.CertifiableHost(host) {
		return ""
	}
	return host
}

// add adds a proxy's ports at host, unless that is empty or already listed.
func (e *Endpoint) add(proxy, host string, port, readPort int, needsCertificate bool) {
	if host == "" {
		return
	}
	e.proxies = append(e.proxies, proxy)
	e.ClientCertificate = e.ClientCertificate || needsCertificate
	if addr := (fleet.Addr{Host: host, Port: port}); !slices.Contains(e.Addresses, addr) {
		e.Addresses = append(e.Addresses, addr)
		e.ReadAddresses = append(e.ReadAddresses, fleet.Addr{Host: host, Port: readPort})
	}
}

// directEndpoints returns the ways that need no proxy. The first is the one for ordinary use. None has the second port,
// which closes at the end of a change to TLS.
func directEndpoints(g fleet.GroupSpec, a fleet.Assessment, tls bool) []Endpoint {
	if g.Topology == fleet.Cluster {
		seeds := Endpoint{Via: viaCluster, TLS: tls, ClientCertificate: tls,
			Note: "A cluster-aware client finds all masters from any one of these addresses. Give it several."}
		for _, s := range a.Shards {
			if s.Master != nil {
				seeds.Addresses = append(seeds.Addresses, s.Master.Addr)
			}
		}
		return []Endpoint{seeds}
	}
	dns := Endpoint{Via: viaDNS, TLS: tls, ClientCertificate: tls,
		Addresses:     []fleet.Addr{{Host: "master." + g.Service + ".service.consul", Port: g.Port}},
		ReadAddresses: []fleet.Addr{{Host: "replica." + g.Service + ".service.consul", Port: g.Port}},
		Note:          "The name follows the master. The client's host must resolve Consul DNS names."}
	sentinels := Endpoint{Via: viaSentinel, TLS: tls, ClientCertificate: tls,
		Note: "A Sentinel-aware client queries these for the master. List all of them."}
	for _, s := range a.Sentinels {
		sentinels.Addresses = append(sentinels.Addresses, s.Addr)
	}
	master := Endpoint{Via: viaMaster, TLS: tls, ClientCertificate: tls,
		Note: "This is the current master. The address stops accepting writes after a failover."}
	if a.Master != nil {
		master.Addresses = []fleet.Addr{a.Master.Addr}
	}
	return []Endpoint{dns, sentinels, master}
}

// chooseEndpoint returns the endpoint of a kind or, if via is empty, the first that has a URL.
func chooseEndpoint(all []Endpoint, via string) (_ Endpoint, found bool) {
	for _, e := range all { // a fleet on loopback addresses is a lab, which has no DNS
		if ip, _ := netip.ParseAddr(e.Addresses[0].Host); e.Via == viaMaster && ip.IsLoopback() && all[0].Via == viaDNS {
			via = cmp.Or(via, viaMaster)
		}
	}
	at := slices.IndexFunc(all, func(e Endpoint) bool { return e.Via != viaSentinel && (via == "" || e.Via == via) })
	if at < 0 {
		return Endpoint{}, false
	}
	return all[at], true
}
