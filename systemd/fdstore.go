package systemd

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	keptName = "FDNAME=kept"
	// firstPassed is SD_LISTEN_FDS_START.
	firstPassed = 3
)

// Keep has systemd hold a file for the unit's next process (sd_notify(3), FDSTORE). It is closed where the unit is
// stopped, and passed on where it is restarted. Without systemd this does nothing.
func Keep(f *os.File) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		defer func() { _ = unix.Close(fd) }()
		err = unix.Sendmsg(fd, []byte("FDSTORE=1\nFDPOLL=0\n"+keptName), unix.UnixRights(int(f.Fd())), &unix.SockaddrUnix{Name: socket}, 0)
	}
	if err != nil {
		return fmt.Errorf("having systemd keep the connections: %w", err)
	}
	return nil
}

// Kept is the file that the unit's last process had kept, or nil. systemd holds it no longer, and no program that
// this process runs or becomes hears of it.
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
