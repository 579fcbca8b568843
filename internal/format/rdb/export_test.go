package rdb

// Refusal means the engine exits with an error.
const Refusal Source = "no start"

// Loads returns what the engine would load unaided. It mirrors Redis 7.0 to 8.0 and Valkey 8 and 9
// (server.c, loadDataFromDisk; aof.c, loadAppendOnlyFiles), and is tested with package rdbtest.
func (f Files) Loads(appendonly bool) Source {
	switch {
	case f.badManifest || f.missing && appendonly:
		return Refusal
	case appendonly && f.AOFExists:
		return AOF
	case appendonly:
		return Nothing
	case !f.RDBTime.IsZero() && !f.rdbComplete:
		return Refusal
	case !f.RDBTime.IsZero():
		return Snapshot
	}
	return Nothing
}
