//go:build integration

package secret

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestReadPrivateAcceptsAMountedSecret uses the layout of a Secret in a pod with an fsGroup.
func TestReadPrivateAcceptsAMountedSecret(t *testing.T) {
	if os.Getuid() != 0 {
		t.Fatal("this test needs root, to create the file")
	}
	const fsGroup = 999
	dir := t.TempDir()
	file, link := filepath.Join(dir, "..data"), filepath.Join(dir, "fleet.key")
	err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o440), os.Chown(file, 0, fsGroup), os.Symlink(file, link))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ReadPrivate(link); err == nil {
		t.Error("a file of another group was accepted")
	}
	groups, err := syscall.Getgroups()
	if err := errors.Join(err, syscall.Setgroups([]int{fsGroup})); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Setgroups(groups) }()
	if _, err := ReadPrivate(link); err != nil {
		t.Error(err)
	}
}
