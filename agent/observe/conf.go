package observe

import (
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// confFingerprint captures what determines whether CONFIG REWRITE can succeed: the file, its directory and
// the file system. Any change triggers a rewrite (hazard S15). Other causes, such as chattr, are
// detected within rewriteInterval.
type confFingerprint struct {
	size      int64
	at        time.Time
	file, dir access
	// readOnly and full describe the file system.
	readOnly, full bool
}

type access struct {
	mode     os.FileMode
	uid, gid uint32
}

func (o *Observer) fingerprintConf(id fleet.InstanceID) confFingerprint {
	dir := apply.Dir(o.DataDir, id)
	var m confFingerprint
	if info, err := os.Stat(filepath.Join(dir, "redis.conf")); err == nil {
		m.size, m.at, m.file = info.Size(), info.ModTime(), accessOf(info)
	}
	if info, err := os.Stat(dir); err == nil {
		m.dir = accessOf(info)
	}
	var fs syscall.Statfs_t
	if syscall.Statfs(dir, &fs) == nil {
		m.readOnly, m.full = fs.Flags&osdep.MountReadOnly != 0, fs.Bavail == 0
	}
	return m
}

func accessOf(info os.FileInfo) access {
	a := access{mode: info.Mode()}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		a.uid, a.gid = st.Uid, st.Gid
	}
	return a
}
