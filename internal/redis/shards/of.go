package shards

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Of returns the group's servers that the goals assign to run.
func Of(w fleet.World, group, password string) Servers {
	s := Servers{Password: password, Cluster: w.Cluster(group) != nil, Own: w.Groups[group].Roster.Own}
	for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
		for _, g := range w.Goals[node].Instances {
			if g.Group == group && g.Kind == fleet.KindRedis && g.Assigned == fleet.Running {
				s.Addrs = append(s.Addrs, g.Addr)
			}
		}
	}
	return s
}

// Open is like Of, but decrypts the password from sec and uses TLS if the group does.
func Open(w fleet.World, key secret.Key, sec fleet.Secret, via redis.Network) (Servers, error) {
	password, err := key.Open(sec.Sealed, sec.Recipient)
	if err != nil {
		return Servers{}, fmt.Errorf("decrypting the password of group %q: %w", sec.Group, err)
	}
	issuer, err := pki.Open(key, sec)
	if err != nil {
		return Servers{}, err
	}
	s := Of(w, sec.Group, password.Reveal())
	s.Network = via.Over(w.Way(sec.Group), issuer.ClientConfig())
	return s, nil
}
