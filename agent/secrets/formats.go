package secrets

import "github.com/redfleet/redfleet/internal/fleet"

// secretIncomplete reports whether an older agent may have stored the secret without its TLS or user fields.
// Goals do not mention users, so a changed secret without any is fetched once, when Consul is known
// to be reachable.
func (c *Cache) secretIncomplete(g fleet.InstanceGoal, s groupSecret) bool {
	lacksTLS := s.TLS == nil && g.TLS.Certified()
	mayLackUsers := s.onDisk && s.Users == nil && s.Changed > 0
	return lacksTLS || mayLackUsers && c.ConsulAnswers()
}
