package observe

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/rdb"
	"github.com/redfleet/redfleet/internal/redis"
)

// aofMark tells one content of an instance's append-only files from another: it
// changes with every write. Empty where there are none.
//
// An append-only file that is not empty may still hold no key, as after a SET
// and a DEL. Only the server that loaded it knows; so the agent keeps the mark
// under which it saw the server without keys, and while the mark is the same the
// files count as empty.
func (o *Observer) aofMark(id fleet.InstanceID) string {
	newest, size := newestOf(o.aofFiles(id))
	if newest.IsZero() {
		return ""
	}
	return fmt.Sprintf("%d-%d", newest.UnixNano(), size)
}

// dataBytes is the size of all data files of an instance.
func (o *Observer) dataBytes(id fleet.InstanceID) int64 {
	_, size := newestOf(append(o.aofFiles(id), filepath.Join(apply.Dir(o.DataDir, id), rdb.DefaultNames().RDB)))
	return size
}

func (o *Observer) aofFiles(id fleet.InstanceID) []string {
	dir, names := apply.Dir(o.DataDir, id), rdb.DefaultNames()
	folder := filepath.Join(dir, names.AOFDir)
	entries, _ := os.ReadDir(folder) // Redis 6.2 has none
	var paths []string
	for _, e := range entries {
		paths = append(paths, filepath.Join(folder, e.Name()))
	}
	return append(paths, filepath.Join(dir, names.AOF))
}

// sharedBase: the AOF's base is a second name of dump.rdb (rdb.Begin). A rewrite ends that,
// and keeps replicas waiting for their sync meanwhile, so it is told when none does.
func (o *Observer) sharedBase(g fleet.InstanceGoal, w *watched, info *redis.Info) bool {
	due := w.sharedAt.IsZero() || o.Now().Sub(w.sharedAt) >= rewriteEvery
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
	w.sharedAt = o.Now()
	return true
}

// aofIsGone: somebody removed the append-only files of a running server, which goes on writing to
// them all the same. Looked for once a minute.
func (o *Observer) aofIsGone(g fleet.InstanceGoal, w *watched, info *redis.Info) bool {
	if !info.AOF || info.Loading || info.AOFRewrite || o.Now().Sub(w.goneAt) < rewriteEvery {
		return false
	}
	w.goneAt = o.Now()
	return o.aofMark(g.ID) == ""
}

// newestOf gives the time of the last change and the size of the files that are there.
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

// emptyAOF: by a server's word its append-only files hold no key. With AOF off, as after a full
// sync that failed, the files are not what the server holds, and their mark says nothing.
func emptyAOF(info *redis.Info) bool {
	return info.Keys == info.Libraries && info.AOF && !info.Loading
}

// emptyMark is the mark of a server that has just said that it has no key. It counts where it was
// the same before the server was asked, as at an earlier look; else the server is asked once more.
// Empty where something was written meanwhile.
func (o *Observer) emptyMark(ctx context.Context, g fleet.InstanceGoal, w *watched) string {
	before := w.lastMark
	if w.lastMark = o.aofMark(g.ID); w.lastMark == before {
		return before
	}
	info, err := w.server.Observe(ctx)
	if err != nil || !emptyAOF(&info) || w.lastMark != o.aofMark(g.ID) {
		return ""
	}
	return w.lastMark
}

// emptied says what the files are of a server that was last seen without a key.
func (o *Observer) emptied(id fleet.InstanceID, files rdb.Files, m converge.Memory) (d converge.Disk) {
	if m.EmptyMark == "" || len(files.Problems) > 0 {
		return d
	}
	at := markedAt(m.EmptyMark)
	if !files.AOFExists {
		d.Restored = !m.HadData && !m.AOFWasOff && files.PutSince(at)
		return d
	}
	if o.aofMark(id) != m.EmptyMark || m.HadData && !files.PutOver() { // it held functions
		return d
	}
	d.AOFIsEmpty, d.Outlived = files.AOF, m.Knows(files.Aux.ReplID) && files.SnapshotBefore(at)
	return d
}

// markedAt is the time of the newest change in a mark.
func markedAt(mark string) time.Time {
	at, _, _ := strings.Cut(mark, "-")
	n, err := strconv.ParseInt(at, 10, 64)
	if err != nil {
		return time.Now() // nothing came after it
	}
	return time.Unix(0, n)
}
