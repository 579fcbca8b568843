package switchover

import (
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/announce"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// open returns the connections for polling the group.
func open(via redis.Network, t drill.Target, password secret.Password) *announce.Group {
	return announce.Open(via, announce.Target{Servers: t.Servers, Sentinels: t.Sentinels, MasterName: t.MasterName, Open: t.Open}, password)
}

// DialSentinel returns a client for one of the group's sentinels.
func DialSentinel(via redis.Network, t drill.Target, at fleet.Addr, password secret.Password) *redis.SentinelClient {
	return via.Sentinel(at, sentinelPassword(t, password))
}

// sentinelPassword returns the sentinels' password, if any.
func sentinelPassword(t drill.Target, password secret.Password) string {
	if t.Open {
		return ""
	}
	return password.Reveal()
}
