package nodesconf

import (
	"regexp"
	"strings"
	"unicode"
)

// ZoneRule describes the zones that ValidZone accepts.
const ZoneRule = "use only letters, digits and - _ . : /"

var zoneCharacters = regexp.MustCompile(`^[\w.:/[:^ascii:]-]*$`)

// ValidZone reports whether Valkey can store an availability-zone in nodes.conf. It accepts any value, gossips it, and
// writes it unquoted into the file of every member, which then cannot start (hazard E20).
func ValidZone(zone string) bool {
	return zoneCharacters.MatchString(zone) && !strings.ContainsFunc(zone, unicode.IsSpace)
}
