package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// markVariable is set to the lab ID in every host process of a lab, so that cleanup and Leftovers
// can find them.
const markVariable = "REDFLEET_LAB"

// Result is a command's output and exit status.
type Result struct {
	Stdout, Stderr string
	// Code is the exit status, or 128 plus the number of the fatal signal.
	Code int
}

// hostCommand returns a host command that dies with this process, and is killed with its children
// when ctx is done. It has its own process group, so Ctrl-C does not stop it before cleanup.
func hostCommand(ctx context.Context, mark string, argv ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), markVariable+"="+mark, "LC_ALL=C.UTF-8")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second
	return cmd
}

// capture runs a host command. A nonzero exit status is not an error.
func capture(ctx context.Context, mark string, stdin io.Reader, argv ...string) (Result, error) {
	var stdout, stderr bytes.Buffer
	cmd := hostCommand(ctx, mark, argv...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, &stdout, &stderr
	err := cmd.Run()
	r := Result{Stdout: stdout.String(), Stderr: stderr.String()}
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return r, fmt.Errorf("%s: %w", argv[0], context.Cause(ctx))
	case errors.As(err, &exit):
		r.Code = exit.ExitCode()
		if ws, ok := exit.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
			r.Code = 128 + int(ws.Signal())
		}
		return r, nil
	}
	return r, err
}

// must runs a host command and treats a nonzero exit status as an error.
func must(ctx context.Context, mark string, stdin io.Reader, argv ...string) error {
	r, err := capture(ctx, mark, stdin, argv...)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("exit status %d", r.Code)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(r.Stderr))
	}
	return nil
}
