//go:build long

package users

import (
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// checkInternalLogins checks that replicas, sentinels and agents log in as redfleet's own users, and that no
// instance denied them a command.
func (s *site) checkInternalLogins() {
	s.t.Helper()
	for _, at := range slices.Concat(s.servers(), s.sentinels()) {
		list := s.send(at, s.root(), "CLIENT", "LIST")
		for line := range strings.Lines(list) {
			if strings.Contains(line, " flags=S ") && !strings.Contains(line, " user="+string(fleet.ForReplication)+" ") ||
				strings.Contains(line, " name=sentinel-") && !strings.Contains(line, " user="+string(fleet.ForSentinel)+" ") {
				s.t.Fatalf("on %s: %s", at, line)
			}
		}
		waittest.For(s.t, waitLimit, "the agent logs in as "+string(fleet.ForRedfleet), func() bool { // a failover closes the agent's connection too
			return strings.Contains(s.send(at, s.root(), "CLIENT", "LIST"), " user="+string(fleet.ForRedfleet)+" ")
		})
		if refused := regexp.MustCompile(`reason (command|key|channel) context \S+ object \S+ username redfleet\S*`).FindString(s.send(at, s.root(), "ACL", "LOG", 128)); refused != "" {
			s.t.Fatalf("%s refused: %s", at, refused)
		}
	}
}
