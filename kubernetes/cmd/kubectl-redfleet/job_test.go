package main

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// When a Job is deleted, its command gets SIGTERM, and the container lasts until the command has cleaned up.
func TestIdleScriptStopsTheCommand(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	dir := t.TempDir() + "/"
	start := func(script string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", strings.ReplaceAll(script, "/tmp/", dir)}, args...)...)
		cmd.Dir = dir
		errtest.Must(t, cmd.Start())
		return cmd
	}
	idle := start(idleScript)
	command := start(startScript, "/bin/sh", "-c",
		`trap 'sleep 2; : >cleaned; exit 0' TERM; sleep 1; : >started; while :; do sleep 0.1; done`)
	go func() { _ = command.Wait() }()
	for _, err := os.Stat(dir + "started"); err != nil && ctx.Err() == nil; _, err = os.Stat(dir + "started") {
		time.Sleep(50 * time.Millisecond)
	}
	errtest.Must(t, idle.Process.Signal(syscall.SIGTERM))
	errtest.Must(t, idle.Wait())
	_, err := os.Stat(dir + "cleaned")
	errtest.Must(t, err)
}

// A Job that the plugin has left behind ends with the result of its command.
func TestIdleScriptHasTheResult(t *testing.T) {
	for command, want := range map[string]int{"": 0, "exit 0": 0, "exit 3": 3, "kill -KILL $$": exitKilled, "kill -KILL $PPID": 1} {
		local := strings.NewReplacer("/tmp/", t.TempDir()+"/", "idle=0", "idle=60")
		if command != "" {
			_ = exec.Command(shell, "-c", local.Replace(startScript), shell, "-c", command).Run()
		}
		idle := exec.Command(shell, "-c", local.Replace(idleScript))
		if out, _ := idle.CombinedOutput(); idle.ProcessState.ExitCode() != want {
			t.Errorf("after %q, the Job exits with %d, want %d: %s", command, idle.ProcessState.ExitCode(), want, out)
		}
	}
}
