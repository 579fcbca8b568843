package observe

import (
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// sameAOF reports whether a stored fingerprint and a current one describe the same data. Releases up to 0.6.0 stored
// only the part before the slash, which any change of the manifest invalidates.
func sameAOF(stored, current string) bool {
	all, data, _ := strings.Cut(current, "/")
	if _, storedData, found := strings.Cut(stored, "/"); found {
		return storedData == data
	}
	return stored == all
}

// sameHosts reports whether two address settings are equal after normalization, which older
// releases did not apply.
func sameHosts(name, got, want string) bool {
	if name != "bind" && name != "replica-announce-ip" {
		return false
	}
	return slices.EqualFunc(strings.Fields(got), strings.Fields(want), func(a, b string) bool { return fleet.Host(a) == fleet.Host(b) })
}

// olderBacklog reports whether a setting is the 64 MB backlog that older releases set regardless of
// maxmemory. It is kept until the group's settings change.
func olderBacklog(name, got string) bool {
	return name == "repl-backlog-size" && got == strconv.Itoa(64<<20)
}
