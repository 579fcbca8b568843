package process

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// exitStatus describes how a process exited.
type exitStatus struct {
	// known is false if the process was not our child.
	known  bool
	failed bool
	text   string
}

// reap collects the exit status of pid if it is our child, leaving no zombie.
func reap(pid int) exitStatus {
	var ws unix.WaitStatus
	for {
		got, err := unix.Wait4(pid, &ws, unix.WNOHANG, nil)
		if err == unix.EINTR {
			continue
		}
		if err != nil || got != pid {
			return exitStatus{}
		}
		return exitStatusOf(ws)
	}
}

// exitStatusOf formats ws as os/exec does, and classifies it by the SuccessExitStatus defaults in
// systemd.service(5).
func exitStatusOf(ws unix.WaitStatus) exitStatus {
	if ws.Signaled() {
		e := exitStatus{known: true, failed: true, text: "signal: " + ws.Signal().String()}
		switch ws.Signal() {
		case unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGPIPE:
			e.failed = false
		}
		if ws.CoreDump() {
			e.text += " (core dumped)"
		}
		return e
	}
	code := ws.ExitStatus()
	return exitStatus{known: true, failed: code != 0, text: fmt.Sprintf("exit status %d", code)}
}
