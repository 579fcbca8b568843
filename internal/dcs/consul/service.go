package consul

import (
	"context"
	"maps"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Service is one registration with the local Consul agent.
type Service struct {
	// ID is unique on the Consul agent; Name is what DNS and clients ask for.
	ID   string
	Name string
	Tags []string
	Addr fleet.Addr
	Meta map[string]string
	// Check tells Consul how to test the service; nil means always passing.
	Check *Check
	// Renewed, if set, goes into the service's meta and check ID. Changing it forces the whole
	// registration, including Status, into the catalog before Register returns. Otherwise the
	// Consul agent repairs the catalog only every one to two minutes (K5), and can delay check
	// results by 15 to 30 s if a registration coincides with its sync (K10).
	Renewed time.Time
}

// Check is an HTTP check that the local Consul agent makes: 2xx is passing, 429
// warning, all else critical.
type Check struct {
	// HTTP is the URL to get.
	HTTP string
	// Interval is the time between runs, at least 1 s.
	Interval time.Duration
	// Timeout of one test; 0 means Consul's 10 s.
	Timeout time.Duration
	// FailuresBeforeCritical is how many consecutive failures make a passing check critical; 0
	// means 1. Directly after a registration, one failure is always enough.
	FailuresBeforeCritical int
	// Status is the initial status, "passing" or "critical" (the default). It applies only to a new
	// check or a changed Renewed.
	Status string
}

// Register adds or updates a service on the local Consul agent. An existing check keeps its status
// unless Renewed changes, so a tag change causes no flap, though the next failure makes it critical
// immediately.
func (c *Client) Register(ctx context.Context, s Service) error {
	reg := &api.AgentServiceRegistration{
		ID: s.ID, Name: s.Name, Tags: s.Tags, Address: s.Addr.Host, Port: s.Addr.Port, Meta: s.Meta,
	}
	checkID := "" // defaults to "service:" + ID
	if !s.Renewed.IsZero() {
		at := s.Renewed.UTC().Format(time.RFC3339Nano)
		checkID = "service:" + s.ID + ":" + at
		reg.Meta = maps.Clone(s.Meta)
		if reg.Meta == nil {
			reg.Meta = map[string]string{}
		}
		reg.Meta["renewed"] = at
	}
	if s.Check != nil {
		check := &api.AgentServiceCheck{
			CheckID: checkID, Name: s.Name + " answers", HTTP: s.Check.HTTP, Interval: s.Check.Interval.String(),
			FailuresBeforeCritical: s.Check.FailuresBeforeCritical, Status: s.Check.Status,
		}
		if s.Check.Timeout > 0 {
			check.Timeout = s.Check.Timeout.String()
		}
		reg.Check = check
	}
	return c.call(ctx, "registering the service "+s.ID, func(ctx context.Context) error {
		opts := api.ServiceRegisterOpts{ReplaceExistingChecks: true}.WithContext(ctx)
		return c.api.Agent().ServiceRegisterOpts(reg, opts)
	})
}

// Deregister removes a service from the local Consul agent, if present.
func (c *Client) Deregister(ctx context.Context, id string) error {
	return c.call(ctx, "deregistering the service "+id, func(ctx context.Context) error {
		return ignoreNotFound(c.api.Agent().ServiceDeregisterOpts(id, queryOptions(ctx)))
	})
}

// AgentServices returns the local Consul agent's services by ID, without checks.
func (c *Client) AgentServices(ctx context.Context) (map[string]Service, error) {
	var out map[string]Service
	err := c.call(ctx, "listing the local Consul agent's services", func(ctx context.Context) error {
		services, err := c.api.Agent().ServicesWithFilterOpts("", queryOptions(ctx))
		if err != nil {
			return err
		}
		out = make(map[string]Service, len(services))
		for id, s := range services {
			out[id] = Service{
				ID: s.ID, Name: s.Service, Tags: s.Tags, Meta: s.Meta,
				Addr: fleet.Addr{Host: fleet.Host(s.Address), Port: s.Port},
			}
		}
		return nil
	})
	return out, err
}

// Services returns a service's catalog entries, if any, with their health. A filtered result is
// ErrDenied as in List, but cannot be detected without a token.
func (c *Client) Services(ctx context.Context, name string) ([]fleet.ServiceEntry, error) {
	var out []fleet.ServiceEntry
	err := c.call(ctx, "reading the health of the service "+name, func(ctx context.Context) error {
		entries, meta, err := c.api.Health().Service(name, "", false, queryOptions(ctx))
		if err != nil {
			return err
		}
		for _, e := range entries {
			out = append(out, serviceEntry(e))
		}
		if meta.ResultsFilteredByACLs {
			return &DeniedError{Rights: []Permission{{Resource: "service", Name: name, Access: "read"}, {Resource: "node", Prefix: true, Access: "read"}}}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func serviceEntry(e *api.ServiceEntry) fleet.ServiceEntry {
	host := e.Service.Address
	if host == "" && e.Node != nil {
		host = e.Node.Address
	}
	return fleet.ServiceEntry{
		Service: e.Service.Service,
		ID:      e.Service.ID,
		Addr:    fleet.Addr{Host: fleet.Host(host), Port: e.Service.Port},
		Tags:    e.Service.Tags,
		Passing: e.Checks.AggregatedStatus() == api.HealthPassing,
		Silence: silenceOf(e.Checks),
	}
}
