package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// kill kills a process if still returns true. It holds a pidfd to guard against PID reuse.
func kill(pid int, still func(pid int) bool) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("process %d: %w", pid, err)
	}
	defer func() { _ = unix.Close(fd) }()
	if !still(pid) {
		return nil
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("ending process %d: %w", pid, err)
	}
	return nil
}

// killGroup kills all processes in a cgroup, even frozen ones, and waits for them to exit. It kills
// each node's init first, so that the kernel kills the rest and nspawn can clean up.
func killGroup(ctx context.Context, name string) error {
	inGroup := func(pid int) bool { return inCgroup(pid, name) }
	for round := 0; ; round++ {
		pids, err := members(name)
		if err != nil {
			return err
		}
		if len(pids) == 0 {
			return nil
		}
		for _, pid := range pids {
			if round < 100 && !isInit(pid) {
				continue
			}
			if err := kill(pid, inGroup); err != nil {
				return err
			}
		}
		// A frozen process must be thawed to die, but runs no more code.
		if err := thawAll(name); err != nil {
			return err
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("processes %v of %s do not end: %w", pids, name, err)
		}
	}
}

// killMarked kills the lab's host processes.
func killMarked(ctx context.Context, id string) error {
	marked := func(pid int) bool { return mark(pid) == id }
	for {
		pids, err := processes()
		if err != nil {
			return err
		}
		found := 0
		for _, pid := range pids {
			if pid == os.Getpid() || !marked(pid) {
				continue
			}
			found++
			if err := kill(pid, marked); err != nil {
				return err
			}
		}
		if found == 0 {
			return nil
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("%d processes of lab %s do not end: %w", found, id, err)
		}
	}
}

// processes returns all PIDs on the host.
func processes() ([]int, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// mark returns the lab ID in the process's environment, or "".
func mark(pid int) string {
	text, _ := os.ReadFile(proc(pid, "environ"))
	for entry := range strings.SplitSeq(string(text), "\x00") {
		if value, found := strings.CutPrefix(entry, markVariable+"="); found {
			return value
		}
	}
	return ""
}

// inCgroup reports whether pid is in the cgroup or a descendant.
func inCgroup(pid int, name string) bool {
	text, _ := os.ReadFile(proc(pid, "cgroup"))
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) == 3 && strings.HasPrefix(fields[2]+"/", "/"+name+"/") {
			return true
		}
	}
	return false
}

// isInit reports whether pid is PID 1 of a nested namespace.
func isInit(pid int) bool {
	text, _ := os.ReadFile(proc(pid, "status"))
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, "NSpid:"); found {
			numbers := strings.Fields(rest)
			return len(numbers) > 1 && numbers[len(numbers)-1] == "1"
		}
	}
	return false
}

// initBelow finds the node's init among the descendants of pid.
func initBelow(pid int) (int, bool) {
	text, _ := os.ReadFile(filepath.Join(proc(pid, "task"), strconv.Itoa(pid), "children"))
	for _, field := range strings.Fields(string(text)) {
		child, err := strconv.Atoi(field)
		if err != nil {
			continue
		}
		if isInit(child) {
			return child, true
		}
		if found, ok := initBelow(child); ok {
			return found, true
		}
	}
	return 0, false
}

func proc(pid int, file string) string {
	return filepath.Join("/proc", strconv.Itoa(pid), file)
}
