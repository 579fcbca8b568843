//go:build long

package upgrade

import (
	"github.com/redfleet/redfleet/internal/config/specfile"
)

// sameCommands checks that commands that change nothing have the same exit codes and JSON fields in
// both versions.
func (f *releasedFleet) sameCommands(when string) {
	f.t.Helper()
	for _, args := range [][]string{
		{"version", "-o", "json"},
		{"status"},
		{"status", "--no-such-flag"},
		{"status", "--fleet", "No Name"},
		{"stauts"},
		{"verify", "sessions"},
		{"verify", "nobody"},
		{"events", "--since", "10m"},
		{"credentials", "show", "sessions"},
		{"credentials", "show", "nobody"},
		{"spec", "check", "fleet.toml"},
		{"spec", "check", "shop/fleet.toml"},
		{"spec", "check", "shop/agent.toml"},
		{"spec", "check", "no-such-file"},
		{"apply", "fleet.toml"},
		{"apply", "no-such-file"},
		{"failover", "sessions"},               // not confirmed
		{"failover", "cache", "--yes"},         // no sentinels
		{"drill", "failover", "sessions"},      // not confirmed
		{"node", "remove", "n9", "--yes"},      // no such node
		{"node", "remove", "n3", "-o", "json"}, // would need a prompt
		{"adopt", "sessions", "--dry-run"},     // already managed
		{"recover", "-o", "json"},              // nothing is lost
		{"lab", "status", "--dir", "no-such-lab"},
	} {
		if lost := f.differs(args...); lost != "" {
			f.t.Errorf("%s: %s", when, lost)
		}
	}
}

// sameFiles checks that the files written by `redfleet init` 0.1.0 can still be read.
func (s *site) sameFiles() {
	s.t.Helper()
	if c, err := specfile.ReadAgent(s.file("shop", "agent.toml")); err != nil || c.Fleet != "shop" || c.Node != "n1" || c.Address != s.host(1) {
		s.t.Errorf("agent.toml of the release is read as %+v, %v", c, err)
	}
	if c, err := specfile.ReadCoordinator(s.file("shop", "coordinator.toml"), ""); err != nil || c.Fleet != "shop" || c.Name != "n1" {
		s.t.Errorf("coordinator.toml of the release is read as %+v, %v", c, err)
	}
	if spec, _, err := specfile.ReadSpec(s.file("shop", "fleet.toml")); err != nil || len(spec.Groups) != 1 || spec.Groups[0].Name != "main" {
		s.t.Errorf("fleet.toml of the release is read as %+v, %v", spec, err)
	}
}
