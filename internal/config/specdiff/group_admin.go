package specdiff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ownDirective matches the directives that a group admin may set. It is an allowlist because engine
// releases add directives. None names a file, binary or port, or allocates a host's memory, cores
// or disk.
var ownDirective = regexp.MustCompile(`^(maxmemory-(policy|samples|eviction-tenacity)|lfu-(log-factor|decay-time)|lazyfree-lazy-[a-z-]+|active-expire-effort|` +
	`timeout|tcp-keepalive|notify-keyspace-events|busy-reply-threshold|lua-time-limit|slowlog-(log-slower-than|max-len)|latency-monitor-threshold|` +
	`(hash|list|set|zset|stream-node)-max-[a-z-]+|list-compress-depth|hll-sparse-max-bytes)$`)

// oneWord matches values that can never be parsed as several.
var oneWord = regexp.MustCompile(`^([A-Za-z0-9$_.-]*|"")$`)

// BeyondGroup returns why a change exceeds a group admin's permissions, or nil.
func BeyondGroup(was, next fleet.GroupSpec) (why []string) {
	var keys []string
	for _, l := range Diff(WithOwn(was, next), next) {
		keys = append(keys, l.Key)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(was.Config.Names(), next.Config.Names())))) {
		switch values := next.Config[name]; {
		case slices.Equal(was.Config[name], values):
		case !ownDirective.MatchString(strings.ToLower(name)):
			keys = append(keys, "config."+name)
		case len(values) > 1 || len(values) == 1 && !oneWord.MatchString(values[0]):
			why = append(why, fmt.Sprintf("config.%s takes one word or number", name))
		}
	}
	if len(keys) > 0 {
		why = append(why, "changing "+strings.Join(keys, ", ")+" requires the admin role for the whole fleet")
	}
	return why
}

// WithOwn returns g with the fields that a group admin may change copied from other.
func WithOwn(g, other fleet.GroupSpec) fleet.GroupSpec {
	return g.WithKeysOf(other, fleet.DelegatedKeys)
}
