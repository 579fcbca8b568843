// Package child starts processes that must not outlive this one.
package child

import (
	"cmp"
	"os/exec"
	"runtime"
	"syscall"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// Start starts cmd, which Linux kills if this process dies. Unless Start fails, exited is later called with the
// result of cmd.Wait.
func Start(cmd *exec.Cmd, exited func(error)) error {
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
	osdep.SignalOnParentExit(cmd.SysProcAttr, syscall.SIGKILL)
	started := make(chan error)
	go func() {
		// The signal is sent when the starting thread exits. Other goroutines, such as a backup's, end the thread that
		// they run on, so none of them may get this one.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		if started <- err; err == nil {
			exited(cmd.Wait())
		}
	}()
	return <-started
}
