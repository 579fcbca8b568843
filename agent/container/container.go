// Package container is the first process of a member's container. It does for the agent and the instances what systemd
// does on a host: it restarts the agent, reaps orphans, collects logs, and stops a master only after a switchover.
package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"time"

	"github.com/google/renameio/v2"
	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// Delays before the agent is restarted. The delay doubles with each exit, until the agent has run for stableAfter.
const (
	minBackoff  = 100 * time.Millisecond
	maxBackoff  = 5 * time.Second
	stableAfter = time.Minute
)

// agentStopTimeout is how long the agent may take to exit before it is killed.
const agentStopTimeout = 2 * time.Second

// Options configures Run.
type Options struct {
	Config specfile.AgentConfig
	// Program is the path of the redfleet binary.
	Program string
	// Wait is how long a master waits for its switchover when the container stops.
	Wait time.Duration
	Log  logrus.FieldLogger
}

// SettingsFile returns where Run writes the agent's settings.
func SettingsFile(dataDir string) string { return filepath.Join(dataDir, "agent.toml") }

// Stopping returns a channel that is closed when Run begins to stop. stdin is the standard input of the agent that Run
// started. Unlike a signal, the end of a pipe cannot be missed, and unlike a file it does not outlive the container.
func Stopping(stdin io.Reader) <-chan struct{} {
	stopping := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, stdin)
		close(stopping)
	}()
	return stopping
}

// Run keeps the agent running until ctx is canceled, and then stops the instances and the agent. It reaps every child
// of this process.
func Run(ctx context.Context, o Options) error {
	if err := writeSettings(o.Config); err != nil {
		return err
	}
	if err := osdep.AdoptOrphans(); err != nil { // needed if this is not PID 1
		o.Log.WithError(err).Warn("cannot adopt orphaned processes")
	}
	stdin, running, err := os.Pipe()
	if err != nil {
		return err
	}
	defer stdin.Close()
	agent := &agentProcess{Options: o, stdin: stdin}
	logs := newLogCopier(state.LogDir(o.Config.StateDir), terminal.NewWriter(os.Stdout))
	agentCtx, stopAgent := context.WithCancel(context.WithoutCancel(ctx))
	var work sync.WaitGroup
	work.Go(func() { agent.supervise(agentCtx, ctx.Done()) })
	work.Go(func() { logs.follow(agentCtx) })

	<-ctx.Done()
	o.Log.Info("the container is stopping")
	_ = running.Close()
	ctx = context.WithoutCancel(ctx)
	err = stopInstances(ctx, o)
	stopAgent()
	work.Wait()
	if err == nil {
		o.Wait = 0
		err = stopInstances(ctx, o) // the agent may have been starting one when the stop began
	}
	logs.copyAll()
	return err
}

func writeSettings(cfg specfile.AgentConfig) error {
	cfg.Supervisor = specfile.SupervisorContainer
	text := specfile.CommentedAgent(cfg)
	if cfg.RestartLimit != nil { // not in the file of a host
		text = fmt.Sprintf("restart_limit = %d\n\n%s", *cfg.RestartLimit, text)
	}
	return effect.New(nil).Do(context.Background(), "container: write the agent's settings", func(context.Context) error {
		err := os.MkdirAll(cfg.DataDir, 0o700)
		if err == nil {
			err = renameio.WriteFile(SettingsFile(cfg.DataDir), []byte(text), 0o600, renameio.WithTempDir(cfg.DataDir))
		}
		if err != nil {
			return unwritable("REDFLEET_DATA_DIR", cfg.DataDir, err)
		}
		// The agent would fail too, but be restarted forever.
		if err := cmp.Or(os.MkdirAll(cfg.StateDir, 0o700), unix.Access(cfg.StateDir, unix.W_OK)); err != nil {
			return unwritable("REDFLEET_STATE_DIR", cfg.StateDir, err)
		}
		return nil
	})
}

// unwritable adds advice to the error of a write in dir, which variable sets.
func unwritable(variable, dir string, err error) error {
	advice := "mount a writable volume there, or change " + variable
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		advice = "expand the volume or free some space"
	case errors.Is(err, os.ErrPermission):
		advice = fmt.Sprintf("mount a volume there that user %d can write (chown it, or set fsGroup in a pod), or change %s",
			os.Geteuid(), variable)
	}
	return fmt.Errorf("cannot write to %s: %w; %s", dir, err, advice)
}

// agentProcess is the agent as a child process.
type agentProcess struct {
	Options
	stdin *os.File
	// pid is 0 while the agent is not running. Only supervise reaps it, so the PID cannot be reused meanwhile.
	pid int
}

// supervise restarts the agent until stopping is closed, and stops it when ctx is canceled.
func (p *agentProcess) supervise(ctx context.Context, stopping <-chan struct{}) {
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, unix.SIGCHLD)
	defer signal.Stop(exits)
	var startedAt time.Time
	start, backoff := time.After(0), minBackoff
	for {
		var err error
		select {
		case <-ctx.Done():
			p.stop(exits)
			return
		case <-start:
			select {
			case <-stopping:
			default:
				startedAt, err = time.Now(), p.start()
			}
		case <-exits:
			err = p.reap()
		}
		if err == nil {
			continue
		}
		if time.Since(startedAt) > stableAfter {
			backoff = minBackoff
		}
		p.Log.WithError(err).Errorf("restarting the agent in %s; the instances are not affected", backoff)
		start, backoff = time.After(backoff), min(2*backoff, maxBackoff)
	}
}

func (p *agentProcess) start() error {
	argv := []string{p.Program, "agent", "--supervised", "--config", SettingsFile(p.Config.DataDir)}
	// Outside a container, a terminal's Ctrl-C must not reach it, and it must not outlive this process.
	sys := &unix.SysProcAttr{Setpgid: true}
	osdep.SignalOnParentExit(sys, unix.SIGTERM)
	child, err := os.StartProcess(p.Program, argv, &os.ProcAttr{Files: []*os.File{p.stdin, os.Stdout, os.Stdout}, Sys: sys})
	if err != nil {
		return err
	}
	p.pid = child.Pid
	_ = child.Release() // cannot fail on Linux
	return nil
}

// reap collects all exited children. It returns an error if the agent is among them.
func (p *agentProcess) reap() (exit error) {
	for {
		var status unix.WaitStatus
		pid, _ := unix.Wait4(-1, &status, unix.WNOHANG, nil)
		switch {
		case pid <= 0:
			return exit
		case pid == p.pid && status.Signaled():
			p.pid, exit = 0, fmt.Errorf("signal: %s", status.Signal())
		case pid == p.pid:
			p.pid, exit = 0, fmt.Errorf("exit status %d", status.ExitStatus())
		}
	}
}

func (p *agentProcess) stop(exits <-chan os.Signal) {
	if p.pid != 0 {
		_ = unix.Kill(p.pid, unix.SIGTERM)
	}
	for timeout := time.After(agentStopTimeout); p.pid != 0; {
		select {
		case <-exits:
			_ = p.reap()
		case <-timeout:
			_ = unix.Kill(p.pid, unix.SIGKILL)
		}
	}
}
