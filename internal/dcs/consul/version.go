package consul

import "fmt"

// The oldest releases of Consul that redfleet supports.
const (
	// MinVersion is the first that accepts 128 operations in a transaction.
	MinVersion = "1.14"
	// MinVersionForACLSetup is required to create policies and tokens.
	MinVersionForACLSetup = "1.15"
)

// Require returns an error if the agent is older than minimum. An agent whose version is unknown passes.
func (s Self) Require(minimum string) error {
	if has := releaseNumber(s.Version); has > 0 && has < releaseNumber(minimum) {
		return fmt.Errorf("the Consul agent %s has version %s, and redfleet needs %s or newer; upgrade Consul", s.Node, s.Version, minimum)
	}
	return nil
}

// releaseNumber orders versions by their major and minor number. It returns 0 for a text that is not a version.
func releaseNumber(version string) int {
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return 0
	}
	return major*1000 + minor
}
