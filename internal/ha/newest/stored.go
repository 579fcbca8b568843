package newest

import (
	"encoding/base64"
	"encoding/json"
	"strings"
)

// StoredIn is the directive in which a replica shows the answer with which it started, so that a boot fence can compare it
// before any agent runs. The engine ignores this directive unless syslog is enabled.
const StoredIn = "syslog-ident"

const storedPrefix = "redfleet-position:"

// Stored returns a as a value of StoredIn.
func (a Answer) Stored() string {
	a.History, a.Master, a.Complete = nil, false, false
	text, _ := json.Marshal(a) // cannot fail
	return storedPrefix + base64.RawURLEncoding.EncodeToString(text)
}

// ShortenStored drops the tail from a value of StoredIn that is longer than limit, and if necessary the sightings. Without those,
// the answer does not count towards a majority.
func ShortenStored(value string, limit int) string {
	a, ok := ParseStored(value)
	if !ok || len(value) <= limit {
		return value
	}
	a.Tail = ""
	if len(a.Stored()) > limit {
		a.Remembers, a.Counts = nil, false
	}
	return a.Stored()
}

// ParseStored is the inverse of Stored. It reports false for any other value.
func ParseStored(value string) (a Answer, ok bool) {
	encoded, ok := strings.CutPrefix(value, storedPrefix)
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	ok = ok && err == nil && json.Unmarshal(text, &a) == nil
	return a, ok
}
