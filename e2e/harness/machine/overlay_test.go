//go:build e2e

package machine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/e2e/harness/overlay"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// mountOverlay mounts an overlay whose layers are in dir, and returns the mount point.
func mountOverlay(dir string) (root string, err error) {
	for _, name := range []string{"lower", "upper", "work", "root"} {
		err = errors.Join(err, os.Mkdir(filepath.Join(dir, name), 0o700))
	}
	root = filepath.Join(dir, "root")
	options := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", dir)
	return root, errors.Join(err, syscall.Mount("overlay", root, "overlay", 0, options))
}

// TestDirectoryOnAnOverlay checks that a lab is refused where the kernel would refuse its overlays, as in a container.
func TestDirectoryOnAnOverlay(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, overlay.Check(dir))
	runtime.LockOSThread() // never unlocked, because the thread loses its working directory
	host, err := os.Open("/proc/thread-self/ns/mnt")
	errtest.Must(t, err)
	errtest.Must(t, syscall.Unshare(syscall.CLONE_NEWNS))
	// Go never ends the main thread, which would keep the namespace and its mounts.
	defer func() { errtest.Must(t, errors.Join(unix.Setns(int(host.Fd()), unix.CLONE_NEWNS), host.Close())) }()
	errtest.Must(t, syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""))
	root, err := mountOverlay(dir)
	errtest.Must(t, err)
	if _, err := mountOverlay(root); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("mounting an overlay on an overlay: got %v, want EINVAL", err)
	}
	lab := Lab{options: Options{Dir: root}}
	if err := lab.claim(t.Context()); err == nil || !strings.Contains(err.Error(), "mount a volume") {
		t.Errorf("got %v, want advice to mount a volume", err)
	}
}
