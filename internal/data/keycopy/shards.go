package keycopy

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// OpenGroup connects to a group's current masters. It returns shards.ErrUnsettled during a
// failover.
func OpenGroup(ctx context.Context, servers shards.Servers) (*Side, error) {
	found, err := servers.Find(ctx)
	if err != nil {
		return nil, err
	}
	return OpenShards(ctx, found, Server{Password: servers.Password, Dialer: servers.Network.Dialer})
}

// OpenShards connects to the given shards with the credentials in login.
func OpenShards(ctx context.Context, found []shards.Shard, login Server) (*Side, error) {
	at := func(addr fleet.Addr) Server {
		login.Addr = addr.String()
		return login
	}
	all := make([]Shard, len(found))
	for i, sh := range found {
		all[i] = Shard{Master: at(sh.Master), Slots: sh.Slots}
		for _, r := range sh.Replicas {
			all[i].Replicas = append(all[i].Replicas, at(r))
		}
	}
	return Open(ctx, all...)
}
