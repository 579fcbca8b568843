package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// identity identifies a process uniquely. A PID alone can be reused.
type identity struct {
	PID int `json:"pid"`
	// Start is field 22 of /proc/<pid>/stat: clock ticks from boot to start.
	Start uint64 `json:"start"`
	Boot  string `json:"boot"`
}

// String returns the unit's invocation ID.
func (id identity) String() string {
	return fmt.Sprintf("%s/%d/%d", id.Boot, id.PID, id.Start)
}

// errGone means that the process does not exist or is a zombie.
var errGone = errors.New("no such process")

// identify returns the current identity of pid, or errGone.
func identify(pid int) (identity, error) {
	boot, err := bootID()
	if err != nil {
		return identity{}, err
	}
	stat, err := readStat(pid)
	if err != nil {
		return identity{}, err
	}
	return identity{PID: pid, Start: stat.Starttime, Boot: boot}, nil
}

func bootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the boot id: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

func readStat(pid int) (stat procfs.ProcStat, _ error) {
	p, err := procfs.NewProc(pid)
	if err == nil {
		stat, err = p.Stat()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ESRCH):
		return stat, errGone
	case err != nil:
		return stat, fmt.Errorf("read the state of pid %d: %w", pid, err)
	}
	return stat, nil
}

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
