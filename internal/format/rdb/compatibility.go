package rdb

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Writer returns the engine that wrote the file, such as "redis 7.4.7".
func (a Aux) Writer() string {
	if a.Valkey {
		return fleet.EngineValkey + " " + a.Server
	}
	return fleet.EngineRedis + " " + a.Server
}

// FormatAdvice explains how to get data of the engine writer into a group that runs the engine reader. Both are given
// as "redis 7.4.7". It returns "" if reader can load the format of writer.
func FormatAdvice(writer, reader string) string {
	from, to := parseEngine(writer), parseEngine(reader)
	upgraded := fleet.EngineReport{Name: to.Name, Version: "999.0"}
	switch {
	case to.Reads(from):
		return ""
	case upgraded.Reads(from):
		return "upgrade the group first, to a version that reads the RDB format of " + writer
	}
	series := strings.TrimSuffix(fleet.Series(from.Version), ".")
	return fmt.Sprintf("Redis 7.4 and later and Valkey have different RDB formats, "+
		"so no version of %s reads the data of %s. Use a group with engine = { name = %q, version = %q }. "+
		"To change engines, load the data in a %[2]s server and copy it with redfleet import; "+
		"or have that server write an AOF with aof-use-rdb-preamble no, and restore that",
		to.Name, writer, from.Name, series)
}

func parseEngine(text string) fleet.EngineReport {
	name, version, _ := strings.Cut(text, " ")
	return fleet.EngineReport{Name: name, Version: version}
}

// Reader describes which files an engine can read.
type Reader struct {
	// OneFile marks an engine before Redis 7.0, which ignores the AOF directory.
	OneFile bool
	// Valkey marks Valkey 9 or later, which has its own RDB format.
	Valkey bool
	// Synced marks a replica of a master with data, for which ignored files do not matter.
	Synced bool
}

// UnreadableBy explains why the engine would not load the newest data and how to fix that, or returns "".
// The engine itself would silently start empty or with older data.
func (f Files) UnreadableBy(by Reader) string {
	newest := f.Newest()
	manifest := newest == Successor || newest == AOF && f.AOF && !f.aof.single
	needsValkey := newest == Snapshot && f.Aux.Foreign() || newest == AOF && f.aof.foreign
	switch {
	case needsValkey && !by.Valkey:
		return "its data was written by Valkey 9 or later, in a format that this engine cannot read: reinstall that version, " +
			`or set engine = "valkey" for the group again (run redfleet group remove, which keeps the data, then apply)`
	case by.Synced:
	case by.OneFile && manifest:
		return "its append-only files are from Redis 7.0 or later, and this older engine would ignore them: install the engine that " +
			"wrote them, or move appendonlydir elsewhere to start without them"
	case !by.OneFile && newest == AOF && f.aof.older:
		return "appendonly.aof, written by an engine before Redis 7.0, is newer than the files in appendonlydir, which this engine " +
			"would load instead: move the unwanted files elsewhere (timestamps may be wrong in a copied directory)"
	}
	return ""
}

// Foreign reports whether only Valkey can read the file.
func (a Aux) Foreign() bool { return a.Valkey && a.Version >= valkeyFormat }

// valkeyFormat is the first of Valkey's own formats; the ones before are Redis's.
const valkeyFormat = 80
