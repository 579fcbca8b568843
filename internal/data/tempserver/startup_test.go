package tempserver

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// TestScratchDirectoryFollowsNoLink replaces the directory of a replay with a symbolic link, as the instance's user can.
func TestScratchDirectoryFollowsNoLink(t *testing.T) {
	t.Parallel()
	eng, work, outside := enginetest.Installed(t), filepath.Join(t.TempDir(), "replay"), t.TempDir()
	errtest.Must(t, os.Mkdir(work, 0o700))
	log := filepath.Join(t.TempDir(), "appendonly.aof.1.incr.aof")
	errtest.Must(t, os.WriteFile(log, resp.Command("SET", "key", "value"), 0o600))
	files := Files{Increments: []string{log}}
	var foreign string
	errtest.Must(t, withLoaded(t.Context(), eng, files, work, func(s *Server) error {
		scratch, err := filepath.EvalSymlinks(s.dir.Path)
		errtest.Must(t, err)
		_, below, _ := strings.Cut(scratch, "/replay/")
		foreign = filepath.Join(outside, below)
		return errors.Join(os.MkdirAll(foreign, 0o700), os.Rename(work, work+".moved"), os.Symlink(outside, work))
	}))
	if _, err := os.Stat(foreign); err != nil {
		t.Errorf("the cleanup followed the link: %v", err)
	}
	if err := withLoaded(t.Context(), eng, files, work, func(*Server) error { return nil }); !errors.Is(err, safefile.ErrLink) {
		t.Errorf("a start behind the link: %v", err)
	}
}
