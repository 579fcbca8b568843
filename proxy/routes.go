package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// saved is the file from which a proxy starts without Consul.
type saved struct {
	Format int                    `json:"format"`
	Fleet  string                 `json:"fleet"`
	Routes map[string]fleet.Route `json:"routes"`
}

func (p *proxy) routesFile() string { return filepath.Join(p.Config.StateDir, "routes.json") }

func (p *proxy) readRoutes() map[string]fleet.Route {
	routes := map[string]fleet.Route{}
	data, err := os.ReadFile(p.routesFile())
	if err == nil {
		var s saved
		if s, err = records.Decode[saved](p.routesFile(), data); s.Fleet == p.Config.Fleet {
			maps.Copy(routes, s.Routes)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.Log.WithError(err).Warn("cannot read the saved routes; waiting for Consul")
	}
	for _, g := range p.estate.Groups {
		routes[g.Route.Group] = g.Route
	}
	return routes
}

func (p *proxy) saveRoutes() {
	data, err := json.Marshal(saved{fleet.Format, p.Config.Fleet, p.known})
	if err == nil {
		err = errors.Join(os.MkdirAll(p.Config.StateDir, 0o700), renameio.WriteFile(p.routesFile(), data, 0o600))
	}
	if err != nil {
		p.Log.WithError(err).Warn("cannot save the routes, so the proxy will need Consul at its next start; check state_dir")
	}
}

func (p *proxy) takeRoutes(entries []consul.Entry) {
	filed := map[string]fleet.Route{}
	for _, e := range entries {
		route, err := records.Decode[fleet.Route](e.Key, e.Value)
		if err != nil {
			p.Log.WithError(err).Warn("ignoring an unreadable route")
		} else if route.Group == fleet.Base(e.Key) {
			filed[route.Group] = route
		}
	}
	p.mu.Lock()
	p.filed = filed
	p.mu.Unlock()
	p.wake()
}

// goneAfter is how long a group missing from Consul must have no master before it is dropped.
// Missing records alone never mean removal.
const goneAfter = time.Minute

// Updated returns the route to use when Consul has route and the proxy had was. It keeps a later TLS stage, and the
// certificates and logins that route lacks.
func Updated(was, route fleet.Route) fleet.Route {
	switch {
	case was.GroupID != route.GroupID:
		return route
	case route.TLS.Step < was.TLS.Step: // Consul was restored, or the leader predates TLS support
		route.TLS, route.Certificates = was.TLS, was.Certificates
	case route.TLS.Certified() && route.Certificates == nil: // the coordinator lacks the fleet key
		route.Certificates = was.Certificates
	}
	if route.OwnUsers && route.Logins == nil { // as above
		route.Logins = was.Logins
	}
	return route
}

// learn merges the routes from Consul into the cache.
func (p *proxy) learn(filed map[string]fleet.Route) {
	known := maps.Clone(p.known)
	for name, route := range filed {
		known[name] = Updated(known[name], route)
	}
	for _, g := range p.groups {
		if _, there := filed[g.route.Group]; there {
			continue
		}
		succeeded := slices.ContainsFunc(slices.Collect(maps.Values(filed)), func(r fleet.Route) bool { return r.Port == g.route.Port })
		if astray := g.astrayFor(); astray >= goneAfter || astray > 0 && succeeded {
			delete(known, g.route.Group)
		}
	}
	if !reflect.DeepEqual(known, p.known) {
		p.known = known
		p.saveRoutes()
	}
}

// arrange starts and stops groups to match the known routes and the configuration.
func (p *proxy) arrange(ctx context.Context) {
	p.mu.Lock()
	filed := p.filed
	p.mu.Unlock()
	if filed != nil {
		p.learn(filed)
	}
	running := map[string]*group{}
	for _, g := range p.groups {
		if route, ok := p.known[g.route.Group]; ok && route.GroupID == g.route.GroupID && (route.Topology == fleet.Cluster) == g.relay.Cluster {
			running[route.Group] = g
		} else {
			g.Log.Info("the group was removed; disconnecting its clients")
			g.end()
		}
	}
	var groups []*group
	for _, route := range slices.SortedFunc(maps.Values(p.known), func(a, b fleet.Route) int { return strings.Compare(a.Group, b.Group) }) {
		g := running[route.Group]
		if g == nil && (len(p.Config.Groups) == 0 || slices.Contains(p.Config.Groups, route.Group)) {
			g = p.begin(ctx, route)
		}
		if g != nil {
			g.arrange(route)
			groups = append(groups, g)
		}
	}
	p.mu.Lock()
	p.groups = groups
	p.mu.Unlock()
	report := p.report()
	p.publisher.show(report)
	p.notify.Status(statusLine(report))
}
