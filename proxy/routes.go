package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// routeCache is the file from which a proxy starts without Consul.
type routeCache struct {
	Format int                    `json:"format"`
	Fleet  string                 `json:"fleet"`
	Routes map[string]fleet.Route `json:"routes"`
	// Protocol is that of the proxy that wrote the file, or 0 up to version 0.6.0.
	Protocol int `json:"protocol,omitempty"`
	// KeepsPlaintext is the field of the proxy; see keepsPlaintext.
	KeepsPlaintext bool `json:"keeps_plaintext,omitempty"`
}

func routesFile(c specfile.ProxyConfig) string { return filepath.Join(c.StateDir, "routes.json") }

// readCache returns the saved routes, or the zero value if they are those of another fleet.
func readCache(c specfile.ProxyConfig) (routeCache, error) {
	data, err := os.ReadFile(routesFile(c))
	if err != nil {
		return routeCache{}, err
	}
	cache, err := records.Decode[routeCache](routesFile(c), data)
	if cache.Fleet != c.Fleet {
		return routeCache{}, err
	}
	return cache, err
}

func (p *proxy) readRoutes() map[string]fleet.Route {
	routes := map[string]fleet.Route{}
	if data, err := os.ReadFile(p.RouteFile); err == nil {
		if route, err := records.Decode[fleet.Route](p.RouteFile, data); err == nil {
			routes[route.Group] = route
		} else {
			p.Log.WithError(err).Warn("ignoring an unreadable route")
		}
	}
	cache, err := readCache(p.Config)
	maps.Copy(routes, cache.Routes)
	p.keepsPlaintext = keepsPlaintext(p.Config, cache)
	if p.keepsPlaintext {
		p.Log.Warn(`this proxy accepts plaintext even for groups with tls = "on", as it did before its upgrade; ` +
			`once all clients use TLS, set tls = "on" in its settings`)
	}
	p.unsaved = cache.Fleet != "" && (cache.Protocol != fleet.Protocol || cache.KeepsPlaintext != p.keepsPlaintext)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.Log.WithError(err).Warn("cannot read the saved routes; waiting for Consul")
	}
	for _, g := range p.inherited.Groups {
		routes[g.Route.Group] = g.Route
	}
	return routes
}

func (p *proxy) saveRoutes() {
	data, err := json.Marshal(routeCache{fleet.Format, p.Config.Fleet, p.routes, fleet.Protocol, p.keepsPlaintext})
	if err == nil {
		err = errors.Join(os.MkdirAll(p.Config.StateDir, 0o700), renameio.WriteFile(routesFile(p.Config), data, 0o600))
	}
	if err != nil && !p.unsaved {
		p.Log.WithError(err).Warn("cannot save the routes, so the proxy will need Consul at its next start; check state_dir")
	}
	p.unsaved = err != nil
}

func (p *proxy) receiveRoutes(entries []consul.Entry) {
	stored := map[string]fleet.Route{}
	for _, e := range entries {
		route, err := records.Decode[fleet.Route](e.Key, e.Value)
		if err != nil {
			p.Log.WithError(err).Warn("ignoring an unreadable route")
		} else if route.Group == fleet.Base(e.Key) {
			stored[route.Group] = route
		}
	}
	p.mu.Lock()
	p.consulRoutes = stored
	p.mu.Unlock()
	p.wake()
}

// removeAfter is how long a group missing from Consul must have no master before it is dropped.
// Missing records alone never mean removal.
const removeAfter = time.Minute

// MergeRoute returns the route to use, given the cached one and the one in Consul. It keeps a later TLS stage from the
// cache, and the certificates, logins and zones that Consul lacks.
func MergeRoute(cached, route fleet.Route) fleet.Route {
	switch {
	case cached.GroupID != route.GroupID:
		return route
	case route.TLS.Step < cached.TLS.Step: // Consul was restored
		route.TLS, route.Certificates = cached.TLS, cached.Certificates
	case route.TLS.Certified() && route.Certificates == nil: // the coordinator lacks the fleet key
		route.Certificates = cached.Certificates
	}
	if route.OwnUsers && route.Logins == nil { // as above
		route.Logins = cached.Logins
	}
	route.Zones = mergeZones(cached, route)
	return route
}

// mergeRoutes merges the routes from Consul into the cache.
func (p *proxy) mergeRoutes(stored map[string]fleet.Route) {
	known := maps.Clone(p.routes)
	for name, route := range stored {
		route.Inherited = mergeInherited(known[name], route, stored)
		known[name] = MergeRoute(known[name], route)
	}
	for _, g := range p.groups {
		if _, there := stored[g.name]; !there && g.inherited() { // the old group was removed
			delete(known, g.name)
		}
		if _, there := stored[g.route.Group]; there {
			continue
		}
		portReused := slices.ContainsFunc(slices.Collect(maps.Values(stored)),
			func(r fleet.Route) bool { return r.Port == g.route.Port })
		if unrouted := g.unroutedFor(); unrouted >= removeAfter || unrouted > 0 && portReused {
			delete(known, g.route.Group)
		}
	}
	if !reflect.DeepEqual(known, p.routes) || p.unsaved {
		p.routes = known
		p.saveRoutes()
	}
}

// reconcile starts and stops groups to match the known routes and the configuration.
func (p *proxy) reconcile(ctx context.Context) {
	p.mu.Lock()
	stored := p.consulRoutes
	p.mu.Unlock()
	if stored != nil {
		p.mergeRoutes(stored)
	}
	frontends, running, bequests := p.frontends(), map[string]*group{}, map[string]bequest{}
	for _, g := range p.groups {
		switch i := slices.IndexFunc(frontends, func(f frontend) bool { return f.name == g.name }); {
		case i >= 0 && g.serves(frontends[i]):
			running[g.name] = g
		case i >= 0 && frontends[i].route.Group != g.route.Group:
			to := frontends[i].route.Group
			bequests[g.name] = g.vacate(ctx)
			p.publisher.addEvent(to, fmt.Sprintf("proxy %s now serves the addresses of group %s from group %s", p.Config.Name, g.name, to),
				"its clients were disconnected from group "+g.route.Group)
		default:
			g.Log.Info("the group was removed; disconnecting its clients")
			g.close()
		}
	}
	var groups []*group
	for _, f := range frontends {
		g := running[f.name]
		if g == nil {
			g = p.startGroup(ctx, f, bequests[f.name])
		}
		if g != nil {
			g.reconcile(f.route)
			groups = append(groups, g)
		}
	}
	p.mu.Lock()
	p.groups = groups
	p.mu.Unlock()
	report := p.report()
	p.publisher.setReport(report)
	p.notify.Status(statusLine(report))
}
