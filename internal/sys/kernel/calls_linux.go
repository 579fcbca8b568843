package kernel

import "golang.org/x/sys/unix"

// writesOrForks reports whether a system call is one whose duration depends on a disk or on the size of the process.
func writesOrForks(call int) bool {
	switch call {
	case unix.SYS_FDATASYNC, unix.SYS_FSYNC, unix.SYS_WRITE, unix.SYS_CLONE, unix.SYS_CLONE3:
		return true
	}
	return false
}
