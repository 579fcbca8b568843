//go:build integration || long

package fleettest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// killed is a daemon subprocess that gets SIGKILL once, at an effect, and is restarted immediately.
type killed struct {
	f     *Fleet
	order order
	// pid is the first process.
	pid int
	// restarted receives nil after the restart, or an error.
	restarted chan error
	ctx       context.Context
}

// startKilled starts an order's daemon, which is stopped when the test ends.
func startKilled(t *testing.T, f *Fleet, o order) *killed {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	k := &killed{f: f, order: o, restarted: make(chan error, 1), ctx: ctx}
	first, err := k.start(o)
	if err != nil {
		cancel()
		t.Fatal(err)
	}
	k.pid = first.Process.Pid
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		err := wantKilled(first.Wait())
		if err != nil || ctx.Err() != nil {
			k.restarted <- err
			return
		}
		stays := o
		stays.Label = ""
		second, err := k.start(stays)
		k.restarted <- err
		if err == nil {
			_ = second.Wait()
		}
	}()
	t.Cleanup(func() { cancel(); <-gone })
	return k
}

// start runs this test binary with an order. Canceling k.ctx kills it.
func (k *killed) start(o order) (*exec.Cmd, error) {
	b, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(k.f.Dir, fmt.Sprintf("%s %s.json", o.who(), o.Label))
	if err := os.WriteFile(path, b, 0o600); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(k.ctx, os.Args[0])
	cmd.Env = append(os.Environ(), orderVariable+"="+path)
	cmd.Stdout, cmd.Stderr = k.f.Log, k.f.Log
	if _, err := cmd.StdinPipe(); err != nil { // closes when the test process exits
		return nil, err
	}
	return cmd, cmd.Start()
}

func wantKilled(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL {
		return nil
	}
	return fmt.Errorf("it ended by itself: %w", err)
}

// wait waits until the process has been killed and restarted.
func (k *killed) wait(t *testing.T, limit time.Duration) {
	t.Helper()
	select {
	case err := <-k.restarted:
		if err != nil {
			t.Fatalf("%s: %v\n%s", k.order.who(), err, tail(k.f.Log.String()))
		}
	case <-time.After(limit):
		t.Fatalf("%s did not come to %q within %s\n%s", k.order.who(), k.order.Label, limit, tail(k.f.Log.String()))
	}
}
