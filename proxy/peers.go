package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/systemd"
)

func (p *proxy) addresses() fleet.Endpoints {
	c := p.Config
	return fleet.Endpoints{Address: c.Address, Hostname: c.Hostname, Outside: c.OutsideAddress,
		OutsideHostname: c.OutsideHostname}
}

func (p *proxy) balancer() fleet.Balancer {
	return fleet.Balancer{Host: p.Config.BalancerHost, Port: p.Config.BalancerPort, ReadPort: p.Config.BalancerReadPort}
}

func (p *proxy) report() fleet.ProxyReport {
	r := fleet.ProxyReport{Format: fleet.Format, Name: p.Config.Name, Version: p.Version, State: p.state,
		Started: p.started.UTC().Truncate(time.Millisecond), Machine: p.hostname, Endpoints: p.addresses(),
		Local: p.Config.Local, Virtual: p.Config.VirtualAddress, Balancer: p.balancer(), Groups: []fleet.ProxyGroup{}}
	r.Protocol, r.Only, r.OptionalClientCerts = fleet.Protocol, p.Config.Groups, p.Config.OptionalClientCerts
	r.Zone = p.zone()
	r.Keyless = len(p.Config.Groups) == 0 && p.keyOrigins("") == nil
	r.DeletedBinary = systemd.RunsDeletedBinary(os.Getpid())
	if virtual, err := netip.ParseAddr(r.Virtual); err == nil {
		r.HoldsVirtual = new(netport.Assigned(virtual))
	}
	for _, g := range p.groups {
		if status, _ := g.status(); !g.inherited() {
			r.Groups = append(r.Groups, status)
		}
	}
	p.reportInherited(&r)
	for _, name := range p.Config.Groups {
		if _, known := p.routes[name]; !known && !slices.ContainsFunc(p.groups, func(g *group) bool { return g.name == name }) {
			r.Groups = append(r.Groups, fleet.ProxyGroup{Group: name, State: fleet.RouteWrong,
				Keys: p.keyOrigins(name), PasswordFile: p.Config.Group[name].PasswordFile != "",
				Why: "no route for this group: the group has not served yet, or no coordinator has been leader since"})
		}
	}
	return r
}

func statusLine(r fleet.ProxyReport) string {
	if i := slices.IndexFunc(r.Groups, func(g fleet.ProxyGroup) bool { return g.State == fleet.RouteWrong }); i >= 0 {
		return fmt.Sprintf("group %s: %s", r.Groups[i].Group, r.Groups[i].Why)
	}
	return fmt.Sprintf("groups served: %d", len(r.Groups))
}

func (p *proxy) receiveReports(entries []consul.Entry) {
	var reports []fleet.ProxyReport
	for _, e := range entries {
		if e.Key == p.keys.Proxy(p.Config.Name) {
			p.publisher.observeReport(e.Value)
		}
		r, err := records.Decode[fleet.ProxyReport](e.Key, e.Value)
		if err == nil && e.Session != "" && r.State == fleet.ProxyServing && !r.Local && r.Name == fleet.Base(e.Key) &&
			r.Name != p.Config.Name {
			reports = append(reports, r)
		}
	}
	p.mu.Lock()
	p.peerReports = reports
	p.mu.Unlock()
	p.wake()
}

// peers returns the other proxies that serve f. Those without a master are omitted, unless none has one.
func (p *proxy) peers(f frontend) (peers []relay.Peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var unrouted []relay.Peer
	for _, r := range p.peerReports {
		groups := r.Groups
		if f.inherited() {
			groups = r.Former
		}
		for _, g := range groups {
			switch peer := (relay.Peer{Name: r.Name, Endpoints: r.Endpoints, Port: g.Port, ReadPort: g.ReadPort}); {
			case g.Group != f.name || g.Port == 0:
			case g.State == fleet.RouteWrong:
				unrouted = append(unrouted, peer)
			default:
				peers = append(peers, peer)
			}
		}
	}
	if len(peers) == 0 {
		return unrouted
	}
	return peers
}

// reachablePeers returns the peers that accept connections. Consul takes up to 30 s to notice a dead proxy.
func (p *proxy) reachablePeers(ctx context.Context, peers []relay.Peer) []relay.Peer {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.Timeout, 500*time.Millisecond))
	defer cancel()
	var all sync.WaitGroup
	for i, peer := range peers {
		all.Go(func() {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", fleet.Addr{Host: peer.Address, Port: peer.Port}.String())
			if err != nil {
				peers[i].Port = 0
				return
			}
			_ = conn.Close()
		})
	}
	all.Wait()
	return slices.DeleteFunc(peers, func(peer relay.Peer) bool { return peer.Port == 0 })
}
