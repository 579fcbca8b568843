package publish

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// lockDelay is minimal because the agent's session guards only a name.
const lockDelay = 1

// Service is one instance's entry in Consul.
type Service struct {
	consul.Service
	// Serves is set if the instance responds in the role that its tags name. Otherwise it is not
	// newly registered, and an existing entry loses its tags immediately.
	Serves bool
}

// writeServices registers changed services, each time with a new Renewed so that the check status
// reaches the catalog with the tags. After an outage it registers all services again, because a
// restarted Consul agent marks every check critical and may take 15 to 30 s to sync the real status
// (hazard K10). It also compares with the Consul agent periodically, in case that lost its state.
func (p *Publisher) writeServices(ctx context.Context, want []Service) error {
	if p.registered == nil || p.Now().Sub(p.compared) >= compareEvery {
		if err := p.reloadServices(ctx); err != nil {
			return err
		}
	}
	keep := map[string]bool{}
	for _, s := range want {
		keep[s.ID] = true
		old, known := p.registered[s.ID]
		upToDate := known && !old.Renewed.Before(p.renewed) && sameService(old, s.Service)
		if upToDate || !known && !s.Serves {
			continue
		}
		s.Renewed = p.Now()
		err := p.Effects.Do(ctx, LabelRegister, func(ctx context.Context) error { return p.Client.Register(ctx, s.Service) })
		if err != nil {
			return err
		}
		p.registered[s.ID] = s.Service
	}
	for _, id := range slices.Sorted(maps.Keys(p.registered)) {
		if keep[id] {
			continue
		}
		err := p.Effects.Do(ctx, LabelDeregister, func(ctx context.Context) error { return p.Client.Deregister(ctx, id) })
		if err != nil {
			return err
		}
		delete(p.registered, id)
	}
	return nil
}

// sameService compares services, ignoring Renewed.
func sameService(a, b consul.Service) bool {
	a.Renewed, b.Renewed = time.Time{}, time.Time{}
	return reflect.DeepEqual(a, b)
}

// reloadServices reloads p.registered from the Consul agent, so that lost services are registered again
// and stale entries are corrected.
func (p *Publisher) reloadServices(ctx context.Context) error {
	known, err := p.Client.AgentServices(ctx)
	if err != nil {
		return err
	}
	now := map[string]consul.Service{}
	for id, s := range known {
		if s.Meta["fleet"] != p.Fleet || s.Meta["node"] != p.Node {
			continue
		}
		now[id] = s
		if mine, ok := p.registered[id]; ok && slices.Equal(mine.Tags, s.Tags) {
			now[id] = mine
		}
	}
	p.registered, p.compared = now, p.Now()
	return nil
}
