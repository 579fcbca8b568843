package storage_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/data/storage"
)

func TestFolder(t *testing.T) {
	dir := t.TempDir()
	conforms(t, open(t, dir+"/", storage.Access{}))
}

func TestFolderAwayAndBack(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	_, err := storage.Open(t.Context(), dir, storage.Access{})
	says(t, err, "mount its disk, or create it")
	must(t, os.Mkdir(dir, 0o700))
	s := open(t, dir, storage.Access{})
	must(t, put(t, s, "a/b", []byte("kept")))
	must(t, os.Rename(dir, dir+".away"))
	allFail(t, s, "a/b", "mount its disk")
	must(t, os.Rename(dir+".away", dir)) // fails if the store recreated the directory
	holds(t, s, "a/b", []byte("kept"))
}

// TestFolderThatHangs uses a FIFO to block in the kernel, like an NFS mount whose server is down.
func TestFolderThatHangs(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, storage.Access{})
	storage.SetPatience(s, 500*time.Millisecond)
	must(t, syscall.Mkfifo(dir+"/hangs", 0o600))
	_, err := get(t, s, "hangs")
	says(t, err, "no response for 500ms")
	w, err := os.OpenFile(dir+"/hangs", os.O_RDWR, 0)
	must(t, err)
	defer w.Close()
	_, err = get(t, s, "hangs") // now the read blocks
	says(t, err, "no response for 500ms")
}

func TestFolderIsSharedAndSwept(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o770))
	s := open(t, dir, storage.Access{})
	must(t, put(t, s, "a/b/c", nil))
	for name, want := range map[string]os.FileMode{"a": 0o770, "a/b/c": 0o660} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s is %v, want the mode %o: %v", name, info, want, err)
		}
	}
	must(t, put(t, s, "busy/c", nil))
	must(t, os.WriteFile(dir+"/busy/.part-growing", nil, 0o600))
	must(t, os.WriteFile(dir+"/a/b/.part-killed", nil, 0o600))
	must(t, os.Chtimes(dir+"/a/b/.part-killed", time.Time{}, time.Now().Add(-2*time.Hour)))
	lists(t, s, "", "a/b/c=0 busy/c=0")
	must(t, s.Remove(t.Context(), "a/b/c"))
	must(t, s.Remove(t.Context(), "busy/c"))
	if left, _ := os.ReadDir(dir); len(left) != 1 || left[0].Name() != "busy" {
		t.Errorf("left are %v, want only the folder in which somebody writes", left)
	}
}
