//go:build integration

package tempserver

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestCompactAsAnotherUser does what the boot fence does as root.
func TestCompactAsAnotherUser(t *testing.T) {
	const nobody = 65534
	eng := enginetest.Installed(t)
	if os.Geteuid() != 0 || !strings.HasPrefix(eng.Server, "/usr/") {
		t.Fatal("this test needs root, and an engine that any user can run")
	}
	work := t.TempDir()
	errtest.Must(t, os.Chmod(filepath.Dir(work), 0o711))
	errtest.Must(t, os.Chown(work, nobody, nobody))
	log := filepath.Join(work, "appendonly.aof.1.incr.aof")
	errtest.Must(t, os.WriteFile(log, resp.Command("SET", "key", "value"), 0o600))
	eng.RunAs = &syscall.Credential{Uid: nobody, Gid: nobody}
	files := Files{Increments: []string{log}}
	errtest.Must(t, withLoaded(t.Context(), eng, files, work, func(s *Server) error {
		return s.withSnapshot(t.Context(), func(path string) error {
			info, err := os.Stat(path)
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != nobody {
				t.Error("the server does not run as the given user")
			}
			return err
		})
	}))
	snapshot, err := Compact(t.Context(), eng, files, work)
	errtest.Must(t, err)
	if head := headOf(snapshot); !head.Complete || head.Empty {
		t.Errorf("the snapshot has the header %+v", head)
	}
}
