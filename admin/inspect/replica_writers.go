package inspect

import (
	"context"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// addReplicaWriters lists up to count clients that write to each replica. Cluster replicas redirect writes instead.
func (list *ClientList) addReplicaWriters(ctx context.Context, servers shards.Servers, count int) {
	if servers.Cluster {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	servers.Network.Timeout = topTimeout
	found, failures := make([][]redis.ReplicaWriter, len(servers.Addrs)), make([]error, len(servers.Addrs))
	var all sync.WaitGroup
	for i, addr := range servers.Addrs {
		if slices.ContainsFunc(list.Missing, func(m MissingClients) bool { return m.Server == addr }) {
			continue
		}
		all.Go(func() {
			server := servers.Network.Server(addr, servers.Password)
			defer server.Close()
			found[i], failures[i] = server.ReplicaWriters(ctx, addr)
		})
	}
	all.Wait()
	for i, writers := range found {
		list.ReplicaWriters = append(list.ReplicaWriters, writers[:min(len(writers), count)]...)
		if failures[i] != nil {
			list.Missing = append(list.Missing, MissingClients{Server: servers.Addrs[i], Problem: failures[i].Error()})
		}
	}
}
