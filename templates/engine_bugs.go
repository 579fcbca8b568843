package templates

import (
	"slices"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/fleet"
)

// crashesWith reports whether the engine has a known bug that can crash or hang it while a directive is "yes"
// (hazard E12).
func (d RedisData) crashesWith(name string) bool {
	valkey := d.Engine == fleet.EngineValkey
	redisIn := func(first, fixed string) bool { return !valkey && d.versionIn(first, fixed) }
	switch {
	case name == "repl-diskless-sync":
		// The master crashes after the child of a diskless sync is killed (redis#8991).
		return redisIn("6.2.0", "6.2.4")
	case !slices.Contains(d.LazyFreeing(), name):
		return false
	case d.Config.Value("maxmemory-eviction-tenacity") == "100" && (redisIn("6.2.0", "6.2.8") || redisIn("7.0.0", "7.0.5")):
		// Eviction waits without a limit if anything is being freed in the background (redis#11237).
		return true
	case name == "lazyfree-lazy-user-flush", name == "replica-lazy-flush":
		// A thread frees the old functions in the Lua state that is loading the new ones (redis#13383, valkey#1826).
		return redisIn("7.0.0", "7.4.0") || valkey && d.versionIn("7.2.0", "8.1.5")
	}
	return false
}

// versionIn reports whether the engine's version is known, at least first, and older than fixed.
func (d RedisData) versionIn(first, fixed string) bool {
	return d.Version != nil && !d.Version.LessThan(semver.MustParse(first)) && d.Version.LessThan(semver.MustParse(fixed))
}
