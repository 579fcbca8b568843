package osdep

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// FreeDisk returns the bytes available to non-root users in dir.
func FreeDisk(dir string) (int64, error) {
	free, _, err := DiskSpace(dir)
	return free, err
}

// DiskSpace returns the result of FreeDisk, and the size of the file system.
func DiskSpace(dir string) (free, size int64, _ error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("checking the file system of %s: %w", dir, err)
	}
	return int64(st.Bavail) * BlockSize(&st), int64(st.Blocks) * BlockSize(&st), nil
}
