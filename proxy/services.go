package proxy

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// compareEvery is the interval for checking the Consul agent's registrations.
const compareEvery = time.Minute

// services returns the proxy's catalog entries, one per group and port.
func (p *proxy) services(r fleet.ProxyReport) map[string]consul.Service {
	all, name := map[string]consul.Service{}, fleet.ProxyService(p.Config.Fleet)
	if r.Local || r.State != fleet.ProxyServing {
		return all
	}
	for _, g := range r.Groups {
		for tag, port := range map[string]int{g.Group: g.Port, g.Group + "-read": g.ReadPort} {
			if id := name + "-" + r.Name + "-" + tag; port != 0 {
				all[id] = consul.Service{ID: id, Name: name, Tags: []string{tag}, Addr: fleet.Addr{Host: r.Address, Port: port},
					Meta: map[string]string{"fleet": p.Config.Fleet, "proxy": r.Name, "ready": ReadyURL(p.Config)},
					Check: &consul.Check{HTTP: ReadyURL(p.Config) + "/" + g.Group, Interval: 2 * time.Second, Timeout: time.Second,
						FailuresBeforeCritical: 2, Status: "passing"}}
			}
		}
	}
	return all
}

// register reconciles the Consul agent's services, including lost ones and those left by a previous
// run.
func (u *publisher) register(ctx context.Context, r fleet.ProxyReport) (err error) {
	client, wanted := u.p.client, u.p.services(r)
	if time.Since(u.compared) >= compareEvery {
		if u.registered, err = client.AgentServices(ctx); err != nil {
			return err
		}
		maps.DeleteFunc(u.registered, func(_ string, s consul.Service) bool {
			return s.Meta["fleet"] != u.p.Config.Fleet || s.Meta["proxy"] != r.Name
		})
		u.compared = time.Now()
	}
	for _, id := range slices.Sorted(maps.Keys(u.registered)) {
		if _, ok := wanted[id]; !ok {
			if err := client.Deregister(ctx, id); err != nil {
				return err
			}
			delete(u.registered, id)
		}
	}
	for id, s := range wanted {
		if has := u.registered[id]; has.Addr != s.Addr || has.Meta["ready"] != s.Meta["ready"] {
			s.Renewed = time.Now()
			if err := client.Register(ctx, s); err != nil {
				return err
			}
			u.registered[id] = s
		}
	}
	return nil
}
