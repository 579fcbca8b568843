//go:build long

package storage_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/data/storage/storetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func refused(t *testing.T, where string, access storage.Access, want string) {
	t.Helper()
	_, err := storage.Open(t.Context(), where, access)
	reports(t, err, want)
}

// awayAndBack checks that a store recovers after its server disconnects or hangs, before and during
// calls.
func awayAndBack(t *testing.T, server storetest.Server) {
	server.Access.Patience = 3 * time.Second
	s := open(t, server.Where, server.Access)
	kept := random(16 << 20)
	errtest.Must(t, put(t, s, "kept", kept))
	back := func() {
		server.Restore()
		if _, err := s.List(t.Context(), ""); err != nil { // the first call may use the dead connection
			reports(t, err, "running and reachable")
		}
	}
	for _, away := range []func(){server.Cut, server.Silence} {
		reports(t, s.Put(t.Context(), "kept", midway(2<<20, away), 2<<20), "running and reachable")
		allFail(t, s, "kept", "running and reachable")
		back()
		r, err := s.Get(t.Context(), "kept")
		errtest.Must(t, err)
		away()
		if got, err := io.ReadAll(r); err == nil && !bytes.Equal(got, kept) {
			t.Errorf("%d of %d bytes came as if they were all", len(got), len(kept))
		}
		_ = r.Close()
		back()
		holds(t, s, "kept", kept)
		lists(t, s, "", "kept=16777216")
	}
	errtest.Must(t, s.Remove(t.Context(), "kept"))
}

// fills writes until the store is full and checks that only complete objects remain.
func fills(t *testing.T, s storage.Store, want string) {
	content, listed := random(3<<20), []string{}
	for i := range 100 {
		name := fmt.Sprintf("full/%02d", i)
		if err := put(t, s, name, content); err != nil {
			reports(t, err, want)
			lists(t, s, "full", strings.Join(listed, " "))
			holds(t, s, "full/00", content)
			return
		}
		listed = append(listed, name+"=3145728")
	}
	t.Error("the store does not become full")
}

func TestS3Long(t *testing.T) {
	t.Parallel()
	server := storetest.S3(t, t.TempDir())
	s := open(t, server.Where, server.Access)
	errtest.Must(t, storage.RehearsePut(t.Context(), s, "test"))
	conforms(t, s)

	refused(t, strings.Replace(server.Where, "backups", "bakups", 1), server.Access, "bucket bakups does not exist")
	refused(t, strings.Replace(server.Where, "http://", "", 1), server.Access, "use http://")
	right, err := os.ReadFile(server.Access.S3Credentials)
	errtest.Must(t, err)
	for _, line := range []string{"_id = ", "_key = "} {
		wrong := filepath.Join(t.TempDir(), "credentials")
		errtest.Must(t, os.WriteFile(wrong, bytes.Replace(right, []byte(line), []byte(line+"x"), 1), 0o600))
		refused(t, server.Where, storage.Access{S3Credentials: wrong}, " in "+wrong)
	}

	awayAndBack(t, server)
}

func TestSSHLong(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	server := storetest.SSH(t, dir)
	s := open(t, server.Where, server.Access)
	conforms(t, s)

	stranger := storetest.Key(t, "ed25519")
	refused(t, server.Where+"/none", server.Access, "mount its disk, or create it")
	refused(t, server.Where, storage.Access{SSHKey: stranger, KnownHosts: server.Access.KnownHosts}, "authorized_keys")
	refused(t, server.Where, storage.Access{SSHKey: stranger + ".pub", KnownHosts: server.Access.KnownHosts}, "is not a private key")
	refused(t, server.Where, storage.Access{SSHKey: server.Access.SSHKey, KnownHosts: dir + "/none"}, "ssh-keyscan -p")
	refused(t, server.Where, storage.Access{SSHKey: server.Access.SSHKey, KnownHosts: server.KnownHosts(t, stranger)}, "may be a different host")

	awayAndBack(t, server)
}

func TestSSHWithoutExtensionsLong(t *testing.T) {
	t.Parallel()
	const standard = "open,close,read,write,lstat,fstat,opendir,readdir,remove,mkdir,rmdir,realpath,stat"
	dir := t.TempDir()
	server := storetest.SSH(t, dir, "-p", standard+",rename")
	s := open(t, server.Where, server.Access)
	conforms(t, s)

	errtest.Must(t, put(t, s, "kept", []byte("first")))
	errtest.Must(t, put(t, s, "kept", []byte("second")))
	noRename := storetest.SSH(t, dir, "-p", standard)
	reports(t, put(t, open(t, noRename.Where, noRename.Access), "kept", nil), "did not rename it")
	holds(t, s, "kept", []byte("second"))
	if left := errtest.Value(filepath.Glob(dir + "/.part-*")); len(left) > 0 {
		t.Errorf("temporary files are left: %v", left)
	}
}

// TestDiskFullLong reruns itself in a private mount namespace to mount a small tmpfs.
func TestDiskFullLong(t *testing.T) {
	t.Parallel()
	const inside = "REDFLEET_TEST_OWN_MOUNTS"
	if os.Getenv(inside) == "" {
		args := []string{"--mount", os.Args[0], "-test.v", "-test.run=^" + t.Name() + "$"}
		if os.Getuid() != 0 {
			args = append([]string{"--map-current-user", "--keep-caps"}, args...)
		}
		self := exec.Command("unshare", args...)
		self.Env = append(os.Environ(), inside+"=1")
		out, err := self.CombinedOutput()
		t.Logf("%s", out)
		errtest.Must(t, err)
		return
	}
	disk := func() string {
		dir := t.TempDir()
		errtest.Must(t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"))
		t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
		return dir
	}
	here, there := disk(), disk()
	server, directory := storetest.SSH(t, there), open(t, here, storage.Access{})
	for dir, s := range map[string]storage.Store{here: directory, there: open(t, server.Where, server.Access)} {
		fills(t, s, "free up disk space")
		if left, _ := os.ReadDir(dir + "/full"); len(left) != 2 {
			t.Errorf("%v take the room, want the two that are whole", left)
		}
	}
	server = storetest.S3(t, disk())
	fills(t, open(t, server.Where, server.Access), "check the server's free space")
	errtest.Must(t, syscall.Unmount(here, syscall.MNT_DETACH))
	allFail(t, directory, "full/00", "no longer mounted")
}
