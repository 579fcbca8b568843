package rdb

// Reader describes which files an engine can read.
type Reader struct {
	// OneFile marks an engine before Redis 7.0, which ignores the AOF directory.
	OneFile bool
	// Valkey marks Valkey 9 or later, which has its own RDB format.
	Valkey bool
	// Synced marks a replica of a master with data, for which ignored files do not matter.
	Synced bool
}

// Unread explains why the engine would not load the newest data and how to fix that, or returns "".
// The engine itself would silently start empty or with older data.
func (f Files) Unread(by Reader) string {
	newest := f.Newest()
	manifest := newest == Successor || newest == AOF && f.AOF && !f.aof.single
	switch {
	case !by.Valkey && (newest == Snapshot && f.Aux.Foreign() || newest == AOF && f.aof.foreign):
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
