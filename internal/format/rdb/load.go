package rdb

import "time"

// Source is what a server loads at startup.
type Source string

// Source values. Successor is a rewrite interrupted just before its manifest was written: the
// newest data, which the engine would not load.
const (
	Nothing   Source = "nothing"
	Snapshot  Source = "the RDB file"
	AOF       Source = "the AOF"
	Successor Source = "the AOF that the manifest does not name yet"
)

// Newest returns the source with the newest intact data, assuming AOF is on.
//
// The engine relies only on the manifest, which is stale during the first rewrite after AOF is
// enabled and after each full sync. The snapshot is then the newest data, because later writes
// exist only in an increment without a base.
func (f Files) Newest() Source {
	switch {
	case f.badManifest, f.missing:
		return AOF // needs manual repair
	case f.outdated():
		return Snapshot
	case f.next != nil:
		return Successor
	case f.RDB && !f.AOFExists && (f.aof.temp != nil || !f.RDBTime.Before(f.looseTime)):
		return Snapshot
	case f.RDB && f.AOFExists && !f.AOF && (f.aof.single && !f.aof.used || !f.RDBTime.Before(f.aof.begun) || f.putThere()):
		return Snapshot // placed by an operator, or by a sync
	case f.RDB && f.unfinished() && !f.RDBTime.Before(f.AOFTime):
		return Snapshot
	case f.AOFExists:
		return AOF
	}
	return Nothing
}

// AOFExtent returns the creation time and sequence number of the AOF's base, and the size of all its parts. Either of the
// first two is zero if the AOF's format lacks it.
func (f Files) AOFExtent() (created time.Time, seq, size int64) {
	return f.aof.created, f.aof.base, f.aof.size
}

// AppendedSinceSnapshot returns how many bytes of the AOF are known to follow the snapshot. A server does not save while it
// rewrites its AOF, so a base that is not older than the snapshot has all its data.
func (f Files) AppendedSinceSnapshot() int64 {
	if !f.rdbComplete || f.RDBTime.After(f.aof.baseTime) {
		return 0
	}
	return f.aof.increments
}

// saveMargin exceeds the time between a fork and the child's writing of the header, in which the server still takes writes.
const saveMargin = time.Second

// SavedAfterAOF reports whether the save of the snapshot began after the last write to the AOF, so that it has them
// all. The file's own time shows only when the save ended. A header from after that time was written by another clock.
func (f Files) SavedAfterAOF() bool {
	began := f.Aux.Created
	return f.rdbComplete && f.aof.padded == "" && began.Sub(f.aof.begun) >= saveMargin && !began.After(f.RDBTime)
}

// AOFWasOff records that the agent last saw the server with AOF off, so a later snapshot supersedes
// the AOF. If keeps is false, the group has no persistence and the AOF never counts as data.
func (f *Files) AOFWasOff(keeps bool) {
	f.aofOff = true
	if !keeps {
		f.AOF, f.AOFTime, f.aof.older = false, time.Time{}, false
	}
}

// AOFIsEmpty records that the server was last seen without keys and its AOF is unchanged since, so
// the AOF holds no data.
func (f *Files) AOFIsEmpty() { f.AOF, f.AOFTime = false, time.Time{} }

// SnapshotBefore reports whether the snapshot last changed before t.
func (f Files) SnapshotBefore(t time.Time) bool { return f.RDB && f.rdbChanged.Before(t) }

// PutSince reports whether the snapshot is the only data file and was placed after t.
func (f Files) PutSince(t time.Time) bool {
	return f.RDB && !f.AOFExists && f.aof.temp == nil && len(f.aof.loose) == 0 && f.rdbChanged.Sub(t) > putMargin
}

// putMargin is the ctime spread tolerated for one command, such as chown -R.
const putMargin = time.Second

// putThere reports whether the snapshot was placed after the AOF last changed. It uses ctime,
// because mv, cp -p and rsync -a preserve mtime.
func (f Files) putThere() bool { return f.rdbChanged.Sub(f.aof.changed) > putMargin }

// PutOver reports whether an intact snapshot was placed after the AOF last changed.
func (f Files) PutOver() bool { return f.rdbComplete && f.RDB && f.putThere() }

// outdated reports whether AOF was off and the snapshot is newer than the AOF and any Successor.
func (f Files) outdated() bool {
	return f.aofOff && f.rdbComplete && f.RDBTime.After(f.AOFTime) && (f.next == nil || f.RDBTime.After(f.next[0].info.ModTime()))
}

// unfinished reports whether the server stopped during the first rewrite after AOF was enabled. The
// temporary increment remains until the next such rewrite, so it is ignored if the AOF changed
// later.
//
// Before 7.0 the old file keeps its pre-sync content, or is empty the first time. During an
// ordinary rewrite it stays in use, and so is newer than the snapshot.
func (f Files) unfinished() bool {
	t := f.aof.temp
	if f.aof.single {
		return t != nil && f.RDB && f.RDBTime.After(f.AOFTime) && !t.ModTime().Before(f.RDBTime)
	}
	return t != nil && !t.ModTime().Before(f.aof.written) && !t.ModTime().Before(f.aof.begun)
}

// IgnoresNewest reports whether a start with AOF on would ignore the newest data. Begin fixes that.
func (f Files) IgnoresNewest() bool {
	newest := f.Newest()
	return newest == Snapshot || newest == Successor
}

// OnlyWithAOF reports whether a start with AOF off would ignore the newest data, because no
// snapshot is as recent as the AOF.
func (f Files) OnlyWithAOF() bool {
	newest := f.Newest()
	return newest == Successor || newest == AOF && f.AOF && f.AOFTime.After(f.RDBTime)
}

// Behind reports whether the server stopped with more data than its files hold.
func (f Files) Behind() bool {
	return f.unfinished() && f.next == nil && (f.aof.temp.Size() > 0 || f.Newest() != Snapshot)
}

// Lost explains why existing data cannot be made loadable, or returns "".
func (f Files) Lost() string {
	if !f.Loose || f.IgnoresNewest() {
		return ""
	}
	return "the append-only files have no manifest, so the server would ignore them and start empty: restore the manifest, or move the " +
		"files out of the directory"
}
