package observe

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis"
)

// aofCheck is the state of the checks on a running server's AOF.
type aofCheck struct {
	// sharedAt and goneAt are when sharedBase and aofIsGone last inspected the files.
	sharedAt, goneAt time.Time
	// failedInRewrite is set if the current write error was seen during a rewrite.
	failedInRewrite bool
	// fingerprint is the last result of aofFingerprint.
	fingerprint string
}

// aofFingerprint returns a fingerprint of an instance's AOF that changes with every write, or "" if there
// is no AOF.
//
// A non-empty AOF can yield no keys, as after SET and DEL, which only loading it reveals. The agent
// therefore stores the fingerprint when the server is empty, and treats matching files as empty.
//
// The part before the slash covers all files. The part after it covers the manifest only by the names that it lists,
// because Redis 8 rewrites the manifest at shutdown, to add an offset.
func (o *Observer) aofFingerprint(id fleet.InstanceID) string {
	names := rdb.DefaultNames()
	manifest := filepath.Join(apply.Dir(o.DataDir, id), names.AOFDir, names.AOF+".manifest")
	dataTime, dataSize := newestOf(slices.DeleteFunc(o.aofFiles(id), func(path string) bool { return path == manifest }))
	newest, manifestSize := newestOf([]string{manifest})
	if dataTime.After(newest) {
		newest = dataTime
	}
	if newest.IsZero() {
		return ""
	}
	return fmt.Sprintf("%d-%d/%d-%d-%x", newest.UnixNano(), dataSize+manifestSize, dataTime.UnixNano(), dataSize, listedChecksum(manifest))
}

// listedChecksum returns a checksum of the names of the files that a manifest makes the engine load.
func listedChecksum(manifest string) uint32 {
	base, increments, _ := rdb.Listed(manifest) // a missing or damaged manifest lists nothing
	listed := filepath.Base(base)
	for _, path := range increments {
		listed += "/" + filepath.Base(path)
	}
	return crc32.ChecksumIEEE([]byte(listed))
}

// dataBytes returns the total size of an instance's data files.
func (o *Observer) dataBytes(id fleet.InstanceID) int64 {
	_, size := newestOf(append(o.aofFiles(id), filepath.Join(apply.Dir(o.DataDir, id), rdb.DefaultNames().RDB)))
	return size
}

func (o *Observer) aofFiles(id fleet.InstanceID) []string {
	dir, names := apply.Dir(o.DataDir, id), rdb.DefaultNames()
	directory := filepath.Join(dir, names.AOFDir)
	entries, _ := os.ReadDir(directory) // Redis 6.2 has none
	var paths []string
	for _, e := range entries {
		paths = append(paths, filepath.Join(directory, e.Name()))
	}
	return append(paths, filepath.Join(dir, names.AOF))
}

// sharedBase reports whether the AOF's base is a hard link to dump.rdb (rdb.Begin). The rewrite
// that separates them delays full syncs, so it is false until all replicas are online.
func (o *Observer) sharedBase(g fleet.InstanceGoal, s *instanceState, info *redis.Info) bool {
	due := s.aof.sharedAt.IsZero() || o.Now().Sub(s.aof.sharedAt) >= rewriteInterval
	if !due || g.Seed != nil || !info.AOF || info.Loading || info.Role != fleet.RoleMaster || info.OnlineReplicas() < len(g.Servers)-1 {
		return false
	}
	file, err := os.Stat(filepath.Join(apply.Dir(o.DataDir, g.ID), rdb.DefaultNames().RDB))
	if err != nil || !slices.ContainsFunc(o.aofFiles(g.ID), func(path string) bool {
		part, err := os.Stat(path)
		return err == nil && os.SameFile(file, part)
	}) {
		return false
	}
	s.aof.sharedAt = o.Now()
	return true
}

// aofIsGone reports whether a running server is writing to a deleted AOF. It checks once a minute.
func (o *Observer) aofIsGone(g fleet.InstanceGoal, s *instanceState, info *redis.Info) bool {
	if !info.AOF || info.Loading || info.AOFRewrite || o.Now().Sub(s.aof.goneAt) < rewriteInterval {
		return false
	}
	s.aof.goneAt = o.Now()
	return o.aofFingerprint(g.ID) == ""
}

// aofErrorIsStale reports whether an AOF write error has outlasted a successful rewrite, which proves that the disk works.
// Only a successful write clears the error. If the first rewrite fails, the server discards what it had to write, and
// then refuses writes permanently.
func (s *instanceState) aofErrorIsStale(info *redis.Info) bool {
	s.aof.failedInRewrite = info.AOF && !info.AOFOK && (s.aof.failedInRewrite || info.AOFRewrite)
	return s.aof.failedInRewrite && !info.AOFRewrite && !info.AOFRewriteFailed && !info.AOFPending
}

// newestOf returns the latest modification time and total size of the existing paths.
func newestOf(paths []string) (newest time.Time, size int64) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			continue
		}
		size += info.Size()
		if info.ModTime().After(newest) {
			newest = info.ModTime()
		}
	}
	return newest, size
}

// emptyAOF reports whether info implies that the AOF yields no keys. With AOF off, as after a
// failed full sync, the files do not reflect the dataset.
func emptyAOF(info *redis.Info) bool {
	return info.Keys == info.Libraries && info.AOF && !info.Loading
}

// emptyFingerprint returns the AOF fingerprint of a server that just reported no keys, or "" if a write
// intervened. The fingerprint must be the same before and after a query, so a new one requires a
// second query.
func (o *Observer) emptyFingerprint(ctx context.Context, g fleet.InstanceGoal, s *instanceState) string {
	before := s.aof.fingerprint
	s.aof.fingerprint = o.aofFingerprint(g.ID)
	if s.aof.fingerprint == before {
		return before
	}
	info, err := s.server.Observe(ctx)
	if err != nil || !emptyAOF(&info) || s.aof.fingerprint != o.aofFingerprint(g.ID) {
		return ""
	}
	return s.aof.fingerprint
}

// emptied classifies the files of a server that was last seen empty.
func (o *Observer) emptied(id fleet.InstanceID, files rdb.Files, m converge.Memory) (d converge.Disk) {
	if m.EmptyMark == "" || len(files.Problems) > 0 {
		return d
	}
	at := fingerprintTime(m.EmptyMark)
	if !files.AOFExists {
		d.Restored = !m.HadData && !m.AOFWasOff && files.PutSince(at)
		return d
	}
	if !sameAOF(m.EmptyMark, o.aofFingerprint(id)) || m.HadData && !files.PutOver() { // HadData means that it had functions
		return d
	}
	d.AOFIsEmpty, d.Outlived = files.AOF, m.Knows(files.Aux.ReplID) && files.SnapshotBefore(at)
	return d
}

// fingerprintTime returns the modification time in an AOF fingerprint.
func fingerprintTime(mark string) time.Time {
	at, _, _ := strings.Cut(mark, "-")
	n, err := strconv.ParseInt(at, 10, 64)
	if err != nil {
		return time.Now() // no file counts as newer
	}
	return time.Unix(0, n)
}
