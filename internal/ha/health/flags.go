package health

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Reached reports whether Sentinel flags show an instance as connected and not down.
func Reached(flags string) bool { return !Flagged(flags, "s_down", "o_down", "disconnected") }

// Flagged reports whether Sentinel flags contain any of words.
func Flagged(flags string, words ...string) bool {
	return slices.ContainsFunc(strings.Split(flags, ","), func(f string) bool { return slices.Contains(words, f) })
}

// SeesPromotable reports whether the sentinel reaches a replica that it could promote.
func SeesPromotable(s *fleet.SentinelReport) bool {
	return slices.ContainsFunc(s.Replicas, func(r fleet.SeenInstance) bool { return r.Promotable && Reached(r.Flags) })
}
