package systemd

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

const (
	keptName = "FDNAME=kept"
	// firstPassed is SD_LISTEN_FDS_START.
	firstPassed = 3
)

// Keep puts f in the unit's file descriptor store (sd_notify(3), FDSTORE). systemd passes it on
// after a restart and closes it when the unit stops. Without systemd, Keep does nothing.
func Keep(f *os.File) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|osdep.SockCloexec, 0)
	if err == nil {
		defer func() { _ = unix.Close(fd) }()
		err = unix.Sendmsg(fd, []byte("FDSTORE=1\nFDPOLL=0\n"+keptName), unix.UnixRights(int(f.Fd())), &unix.SockaddrUnix{Name: socket}, 0)
	}
	if err != nil {
		return fmt.Errorf("storing the connections in systemd: %w", err)
	}
	return nil
}

// Kept returns the file that the previous process passed to Keep, or nil. It removes the file from
// the store and clears the LISTEN_* variables, so that they are not inherited.
func Kept() *os.File {
	passed := os.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()) && os.Getenv("LISTEN_FDS") != ""
	for _, name := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		_ = os.Unsetenv(name)
	}
	if !passed {
		return nil
	}
	new(Notifier).send("FDSTOREREMOVE=1\n" + keptName)
	return os.NewFile(firstPassed, "kept")
}
