//go:build long

package users

import (
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// loggedIn wants each connection of a replica or a sentinel, and one of the agent, to be of redfleet's own users, and
// none of these to have been refused a command on any instance that runs.
func (s *site) loggedIn() {
	s.t.Helper()
	for _, at := range slices.Concat(s.servers(), s.sentinels()) {
		list := s.ask(at, s.root(), "CLIENT", "LIST")
		for line := range strings.Lines(list) {
			if strings.Contains(line, " flags=S ") && !strings.Contains(line, " user="+string(fleet.ForReplication)+" ") ||
				strings.Contains(line, " name=sentinel-") && !strings.Contains(line, " user="+string(fleet.ForSentinel)+" ") {
				s.t.Fatalf("on %s: %s", at, line)
			}
		}
		s.until("the agent logs in as "+string(fleet.ForRedfleet), func() bool { // a failover ends its connection too
			return strings.Contains(s.ask(at, s.root(), "CLIENT", "LIST"), " user="+string(fleet.ForRedfleet)+" ")
		})
		if refused := regexp.MustCompile(`reason (command|key|channel) context \S+ object \S+ username redfleet\S*`).FindString(s.ask(at, s.root(), "ACL", "LOG", 128)); refused != "" {
			s.t.Fatalf("%s refused: %s", at, refused)
		}
	}
}
