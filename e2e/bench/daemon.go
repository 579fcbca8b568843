package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// daemon is a background process.
type daemon struct {
	cmd   *exec.Cmd
	ended chan error
}

func startDaemon(logFile, program string, args ...string) (*daemon, error) {
	log, err := os.Create(logFile)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	d := &daemon{cmd: exec.Command(program, args...), ended: make(chan error, 1)}
	d.cmd.Stdout, d.cmd.Stderr = log, log
	// Use a new process group, so Ctrl-C does not stop the daemon before cleanup.
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := d.cmd.Start(); err != nil {
		return nil, err
	}
	go func() { d.ended <- d.cmd.Wait() }()
	return d, nil
}

// checkRunning returns an error if the process has exited.
func (d *daemon) checkRunning() error {
	select {
	case err := <-d.ended:
		d.ended <- err
		return fmt.Errorf("%s exited unexpectedly: %s", filepath.Base(d.cmd.Path), d.cmd.ProcessState)
	default:
		return nil
	}
}

// stop kills the process, whose state is disposable, and waits for it. It is idempotent.
func (d *daemon) stop() error {
	_ = d.cmd.Process.Kill()
	select {
	case err := <-d.ended:
		d.ended <- err
		return nil
	case <-time.After(cleanupLimit):
		return fmt.Errorf("%s (pid %d) did not exit", filepath.Base(d.cmd.Path), d.cmd.Process.Pid)
	}
}
