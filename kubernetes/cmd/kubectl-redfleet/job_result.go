package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

const (
	// exitFile holds the exit code of a Job's command. It is also the container's termination message, which outlasts it.
	exitFile = "/tmp/exit"
	// stateScript prints the command's exit code, stateRunning or stateNotStarted.
	stateScript = `if [ -s /tmp/exit ]; then cat /tmp/exit; elif [ -e /tmp/pid ]; then echo running; else echo not-started; fi`

	stateRunning, stateNotStarted = "running", "not-started"
	// stateVanished means that the pod has ended without an exit code of the command.
	stateVanished = "vanished"

	// reconnectTimeout allows for the restart of a kubelet or an API server.
	reconnectTimeout           = 2 * time.Minute
	pollInterval, stateTimeout = 2 * time.Second, 20 * time.Second
)

// errLeftRunning means that a Job must not be deleted, because its command may still be running.
var errLeftRunning = errors.New("the command may still be running")

// commandState returns the state of the command in a Job's pod, or "" if it cannot be read.
func (i invocation) commandState(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	var out strings.Builder
	if i.runCommand(ctx, streams{out: &out, errOut: io.Discard}, name, shell, "-c", stateScript) == nil {
		return strings.TrimSpace(out.String())
	}
	var p *pod
	if err := i.get(ctx, streams{}, &p, "pod/"+name, "--ignore-not-found"); err != nil {
		return ""
	} else if p == nil {
		return stateVanished
	}
	for _, c := range p.Status.ContainerStatuses {
		if end := c.State.Terminated; c.Name == container && end != nil {
			return cmp.Or(strings.TrimSpace(end.Message), stateVanished)
		}
	}
	return ""
}

// awaitResult returns the result of a Job's command after kubectl has failed, and waits for the command if it still runs.
func (i invocation) awaitResult(ctx context.Context, s streams, job, pod string, c commandLine, failure error) error {
	lost := errors.Is(failure, errConnectionLost)
	if lost {
		fmt.Fprintf(s.errOut, "\nwarning: %v; waiting for the command's exit code, without its output. Ctrl-C stops the "+
			"command, which you must do if it was waiting for a confirmation\n", failure)
	}
	for seen := time.Now(); time.Since(seen) < reconnectTimeout; {
		state := i.commandState(ctx, pod)
		code, err := strconv.Atoi(state)
		switch exited := err == nil; {
		case exited && code == 0 && (c.name == "backup list" || c.name == "backup analyze"):
			return errors.New("the command's output is incomplete; run it again")
		case exited:
			if !errors.Is(failure, exitCode(code)) {
				fmt.Fprintf(s.errOut, "the command in Job %s exited with code %d\n", job, code)
			}
			return resultOf(code)
		case state == stateRunning:
			seen = time.Now()
		case state == "":
		case !lost: // killed together with its container
			return failure
		case state == stateNotStarted:
			return errors.New("the command did not start; run it again")
		default:
			return fmt.Errorf("the pod of Job %s ended without the command's exit code, so the command may be incomplete; "+
				"see: %s", job, i.advise("events"))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	return fmt.Errorf("cannot reach pod %s, and %w. Its Job ends a minute after the command, and then shows the exit code in: %s",
		pod, errLeftRunning, i.advise("logs", "job/"+job))
}
