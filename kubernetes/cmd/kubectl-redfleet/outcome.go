package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/escape/terminal"
)

// When its stream breaks, kubectl exec exits with 0 or 1, although the command may still be running. A shell in the pod
// therefore adds exitOffset to these two codes. Such a code can only arrive after all of the command's output.
const (
	exitOffset = 200
	// offsetScript outlasts the signals of a terminal, which the command also receives.
	offsetScript = `trap : HUP INT TERM; "$0" "$@"; code=$?; exit $((code < 2 ? code + 200 : code))`
	shell        = "/bin/sh"
)

// errConnectionLost means that kubectl has exited without the command's exit code.
var errConnectionLost = errors.New("lost the connection")

// exitCode is the failure of a command, which has printed the reason.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprint("exit status ", int(c)) }

// ExitCode matches the method of exec.ExitError.
func (c exitCode) ExitCode() int { return int(c) }

// resultOf returns the error for an exit code, or nil for 0.
func resultOf(code int) error {
	if code == 0 {
		return nil
	}
	return exitCode(code)
}

// runCommand runs a program in a pod that has a shell, and returns the program's own result or errConnectionLost.
func (i invocation) runCommand(ctx context.Context, s streams, pod string, argv ...string) error {
	s.errOut = offsetHider{terminal.Raw(s.errOut)}
	err := i.exec(ctx, s, pod, slices.Concat([]string{shell, "-c", offsetScript}, argv)...)
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case exited && (exit.ExitCode() == exitOffset || exit.ExitCode() == exitOffset+exitFailed):
		return resultOf(exit.ExitCode() - exitOffset)
	case exited && exit.ExitCode() > exitFailed:
		return exitCode(exit.ExitCode())
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return fmt.Errorf("%w to pod %s", errConnectionLost, pod)
}

// offsetHider removes exitOffset from the line that kubectl prints for an exit code.
type offsetHider struct{ to io.Writer }

func (h offsetHider) Write(text []byte) (int, error) {
	line := func(code int) string { return fmt.Sprintf("command terminated with exit code %d\n", code) }
	replacer := strings.NewReplacer(line(exitOffset), "", line(exitOffset+exitFailed), line(exitFailed))
	_, err := replacer.WriteString(h.to, string(text))
	return len(text), err
}

// runInMember runs a command in the best member, or in the chosen one.
func (i invocation) runInMember(ctx context.Context, s streams, c commandLine) error {
	pod, err := i.findPod(ctx, s)
	if err != nil {
		return err
	}
	argv := slices.Concat([]string{binary}, c.words)
	// This comes first, because a failed attempt would consume the command's input.
	hasShell := func() bool { return i.exec(ctx, streams{}, pod, shell, "-c", ":") == nil }
	if !hasShell() {
		if err := i.exec(ctx, streams{errOut: s.errOut}, pod, binary, "--version"); err != nil {
			return err
		}
		if !hasShell() { // the first attempt may have met a passing fault
			fmt.Fprintf(s.errOut, "warning: the image has no %s, so a lost connection can look like success\n", shell)
			return i.exec(ctx, s, pod, argv...)
		}
	}
	if err = i.runCommand(ctx, s, pod, argv...); errors.Is(err, errConnectionLost) {
		return fmt.Errorf("%w, so the output is incomplete and the command may still be running; before you repeat it, "+
			"check with: %s", err, escape.Shell(slices.Concat([]string{"kubectl", "redfleet"}, i.global, []string{i.group, "status"})...))
	}
	return err
}
