package boot

import (
	"fmt"

	"github.com/redfleet/redfleet/agent/apply"
)

// readPasswords reloads the secret from disk and reports whether it changed. A rotation can proceed
// while a server is held.
func (m *nodeState) readPasswords() (changed bool, err error) {
	p, err := m.store.Passwords(m.key, m.instance)
	if err != nil {
		return false, err
	}
	if p.Version == 0 {
		return false, fmt.Errorf("the password of group %s (version %d) is not on this disk; the agent fetches it from Consul: systemctl restart redfleet-agent",
			m.instance.Group, m.instance.SecretVersion)
	}
	changed = p.Changed != m.rotated.Changed
	m.password, m.rotated = p.Shown, apply.RotatedBy(p)
	m.issuer = m.issuer.Follow(p.Issuer)
	return changed, nil
}
