package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// setChildSubreaper is PR_SET_CHILD_SUBREAPER of prctl(2).
const setChildSubreaper = 36

// maxTempDir is the longest TMPDIR that leaves room for the Unix sockets that tests create below it.
const maxTempDir = 30

// runConfined runs cmd to its end, then removes the processes and temporary files that it left. A test that is
// interrupted, times out or panics runs no cleanup, and Redis servers outlive the agents that start them.
func runConfined(cmd *exec.Cmd) (err error) {
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, setChildSubreaper, 1, 0); errno != 0 {
		return fmt.Errorf("adopting orphaned processes: %w", errno)
	}
	parent := os.TempDir()
	if len(parent) > maxTempDir {
		parent = "/tmp"
	}
	temp, err := os.MkdirTemp(parent, "t")
	if err != nil {
		return err
	}
	inMemory, err := os.MkdirTemp("/dev/shm", "t") // for tests with more nodes than one disk can serve
	defer func() { err = errors.Join(err, killChildren(), os.RemoveAll(temp), os.RemoveAll(inMemory)) }()
	if err != nil {
		return err
	}
	if err := os.Chmod(temp, os.ModeSticky|os.ModePerm); err != nil { // some tests start processes as another user
		return err
	}
	cmd.Env = append(os.Environ(), "TMPDIR="+temp, "REDFLEET_TMPFS="+inMemory)
	if err := cmd.Start(); err != nil {
		return err
	}
	// Orphans are reaped as they exit, as init would: a zombie still looks like a running process.
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case err != nil && !errors.Is(err, syscall.EINTR):
			return err
		case pid == cmd.Process.Pid && status.ExitStatus() != 0:
			return fmt.Errorf("exit status %d", status.ExitStatus())
		case pid == cmd.Process.Pid:
			return nil
		}
	}
}

// killChildren kills this process's children until none is left. The children of each then become its own.
func killChildren() error {
	for {
		stats, err := filepath.Glob("/proc/[0-9]*/stat")
		if err != nil {
			return err
		}
		for _, path := range stats {
			text, _ := os.ReadFile(path) // empty if the process has exited
			fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
			if len(fields) > 1 && fields[1] == strconv.Itoa(os.Getpid()) {
				pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
				if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
					return fmt.Errorf("killing leftover process %d: %w", pid, err)
				}
			}
		}
		if _, err := syscall.Wait4(-1, nil, 0, nil); errors.Is(err, syscall.ECHILD) {
			return nil
		}
	}
}
