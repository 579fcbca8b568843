// Package overlay checks that a directory can hold the writable layers of overlay mounts.
package overlay

import (
	"fmt"
	"syscall"
)

// magic is OVERLAYFS_SUPER_MAGIC of statfs(2).
const magic = 0x794c7630

// Check returns an error if dir is itself on an overlay, as the files of a container are. The kernel would refuse a
// mount with its upper layer there, and report only "invalid argument". A missing dir is left to the caller.
func Check(dir string) error {
	var fs syscall.Statfs_t
	if syscall.Statfs(dir, &fs) == nil && fs.Type == magic {
		return fmt.Errorf("%s is on an overlay file system, which cannot hold the layers of other overlays; "+
			"mount a volume there (docker run --volume)", dir)
	}
	return nil
}
