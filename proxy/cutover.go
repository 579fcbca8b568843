package proxy

import (
	"context"
	"maps"
	"net"
	"os"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/poll"
)

// frontend is the set of addresses at which clients know a group, and the route that serves them. After a cutover, that
// is the route of another group.
type frontend struct {
	// name and id identify the group that the addresses were created for. name selects the settings in proxy.toml and
	// the DNS names. The default ports derive from port.
	name, id string
	port     int
	route    fleet.Route
}

func (f frontend) inherited() bool { return f.name != f.route.Group }

// frontends returns what the proxy has to serve. Inherited ones come first, so that a group that has since been created
// with the same port cannot take it when the proxy starts.
func (p *proxy) frontends() []frontend {
	allowed := func(group string) bool { return len(p.Config.Groups) == 0 || slices.Contains(p.Config.Groups, group) }
	var inherited, own []frontend
	moved := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(p.routes)) {
		route := p.routes[name]
		if !allowed(name) {
			continue
		}
		own = append(own, frontend{name, route.GroupID, route.Port, route})
		for _, old := range route.Inherited {
			if allowed(old.Group) && !moved[old.Group] {
				inherited, moved[old.Group] = append(inherited, frontend{old.Group, old.GroupID, old.Port, route}), true
			}
		}
	}
	return append(inherited, slices.DeleteFunc(own, func(f frontend) bool { return moved[f.name] })...)
}

// mergeInherited returns the addresses that route inherits, including cached ones that no stored route has taken back.
// A route can lack them because Consul was restored.
func mergeInherited(cached, route fleet.Route, stored map[string]fleet.Route) []fleet.InheritedAddress {
	merged := slices.Clip(route.Inherited)
	for _, old := range cached.Inherited {
		kept := cached.GroupID == route.GroupID
		for _, r := range stored {
			reopens := r.Cutover.Phase == fleet.CutoverReopening || r.Cutover.Phase == fleet.CutoverReopened
			kept = kept && !slices.Contains(r.Inherited, old) && (r.GroupID != old.GroupID || !reopens)
		}
		if kept {
			merged = append(merged, old)
		}
	}
	return merged
}

// reportInherited adds the inherited frontends to a report. Their faults count as those of the group that serves them.
func (p *proxy) reportInherited(r *fleet.ProxyReport) {
	for _, g := range p.groups {
		at := slices.IndexFunc(r.Groups, func(its fleet.ProxyGroup) bool { return its.Group == g.route.Group })
		if !g.inherited() || at < 0 {
			continue
		}
		status, _ := g.status()
		heir := &r.Groups[at]
		r.Former = append(r.Former, status)
		if heir.State != fleet.RouteWrong && status.State == fleet.RouteWrong {
			heir.State, heir.Why = status.State, "the addresses of group "+g.name+": "+status.Why
		}
		if !p.unsaved {
			heir.Inherited = append(heir.Inherited, g.id)
		}
	}
}

// sharePasswords passes the passwords that the clients of an inherited frontend have supplied to the group's own.
func (g *group) sharePasswords() {
	if g.inherited() || g.watcher.Status().State != fleet.RouteIdle {
		return
	}
	for _, other := range g.p.groups {
		if other.inherited() && other.route.GroupID == g.id && other.watcher.Status().State == fleet.RouteActive {
			for _, password := range other.watcher.State().Passwords {
				g.watcher.AddPassword(password)
			}
		}
	}
}

// serves reports whether g can keep running for f.
func (g *group) serves(f frontend) bool {
	return g.id == f.id && g.route.Group == f.route.Group && g.route.GroupID == f.route.GroupID &&
		(f.route.Topology == fleet.Cluster) == g.relay.Cluster
}

// bequest is what a frontend keeps when it moves to another group.
type bequest struct {
	// listeners stay open, so new connections wait in their queues. They are keyed by name.
	listeners map[string]*os.File
	// passwords are those that clients have supplied. Both groups accept them.
	passwords []string
}

// vacate stops g, so that another group can serve its frontend. When it returns, no more commands can be sent to g's
// servers, which is why the addresses never write to both groups.
func (g *group) vacate(ctx context.Context) bequest {
	b := bequest{listeners: map[string]*os.File{}, passwords: g.watcher.State().Passwords}
	for _, e := range g.endpoints {
		if e.listener == nil {
			continue
		}
		if fd, err := poll.Duplicate(e.Listener); err == nil { // otherwise the successor opens a new listener
			b.listeners[e.name] = os.NewFile(uintptr(fd), e.name)
		}
		e.close()
		e.listener = nil
	}
	g.relay.HoldPipelines(true)
	g.relay.AwaitPipelines(ctx)
	g.relay.Disconnect(max(drainTimeout, g.p.Timeout))
	g.close()
	return b
}

// adopt accepts clients on the listeners of a bequest.
func (g *group) adopt(b bequest) {
	for _, e := range g.endpoints {
		name := listenerName(e.network, e.address)
		if f := b.listeners[name]; f != nil {
			if l, err := net.FileListener(f); err == nil {
				g.accept(e, &listener{Listener: l, name: name})
			}
		}
	}
}

func (b bequest) close() {
	for _, f := range b.listeners {
		_ = f.Close()
	}
}
