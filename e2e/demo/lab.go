package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The groups and their proxy ports. The lab creates the first, which asks for durability = "fast". A new group's master
// is on its first node.
const (
	fastGroup, fastPort       = "main", 7379
	defaultGroup, defaultPort = "jobs", 7380
	masterNode                = "n1"
)

// defaultSpec names no durability, so redfleet chooses the level.
const defaultSpec = `
[[group]]
name  = "jobs"
nodes = ["n1", "n2", "n3"]
port  = 6380

[group.sentinel]
port = 26380
`

// lab is a lab in a temporary directory.
type lab struct{ binary, network, dir string }

func newLab(binary, network string) (*lab, error) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "redfleet-demo-")
	return &lab{binary, network, dir}, err
}

// redfleet runs a command that sees only this lab, whichever fleet the caller's environment selects.
func (l *lab) redfleet(ctx context.Context, args ...string) (string, error) {
	const script = `if [ -f "$REDFLEET_LAB_DIR/env" ]; then . "$REDFLEET_LAB_DIR/env"; fi; exec "$@"`
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh", l.binary}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + l.dir, "REDFLEET_LAB_DIR=" + filepath.Join(l.dir, "lab")}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	if err != nil {
		return "", fmt.Errorf("redfleet %s: %w\n%s", strings.Join(args, " "), err, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}

func (l *lab) start(ctx context.Context) error {
	if _, err := l.redfleet(ctx, "lab", "up", "--proxy", "--net", l.network); err != nil {
		return err
	}
	spec, err := l.redfleet(ctx, "spec", "show")
	if err != nil {
		return err
	}
	file := filepath.Join(l.dir, "fleet.toml")
	if err := os.WriteFile(file, []byte(spec+"\n"+defaultSpec), 0o600); err != nil {
		return err
	}
	_, err = l.redfleet(ctx, "apply", file, "--initial-master", defaultGroup+"="+masterNode, "--yes", "--wait")
	if err != nil {
		return err
	}
	return l.checkLevels(ctx)
}

// checkLevels fails unless redfleet has made the default group synchronous, and only that group.
func (l *lab) checkLevels(ctx context.Context) error {
	out, err := l.redfleet(ctx, "status", "-o", "json")
	if err != nil {
		return err
	}
	var status struct {
		Groups []struct {
			Name   string
			InSync *struct{} `json:"in_sync"`
		}
	}
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		return err
	}
	var synchronous []string
	for _, g := range status.Groups {
		if g.InSync != nil {
			synchronous = append(synchronous, g.Name)
		}
	}
	if !slices.Equal(synchronous, []string{defaultGroup}) {
		return fmt.Errorf("the synchronous groups are %q, but should be only the default group %q; please report this",
			synchronous, defaultGroup)
	}
	return nil
}

// pauseReplicas stops the servers that are not on the master's node. resume must be called even after an error.
func (l *lab) pauseReplicas(ctx context.Context) (resume func(), err error) {
	var paused []int
	resume = func() {
		for _, pid := range paused {
			_ = syscall.Kill(pid, syscall.SIGCONT) // fails only if the process has exited
		}
	}
	out, err := l.redfleet(ctx, "lab", "status", "-o", "json")
	if err != nil {
		return resume, err
	}
	var status struct {
		Processes []struct {
			Node, Part string
			PID        int
		}
	}
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		return resume, err
	}
	for _, p := range status.Processes {
		if p.Part != "redis" || p.Node == masterNode || p.PID <= 0 {
			continue
		}
		paused = append(paused, p.PID)
		if err := syscall.Kill(p.PID, syscall.SIGSTOP); err != nil {
			return resume, fmt.Errorf("stopping the server on %s: %w", p.Node, err)
		}
	}
	return resume, nil
}

// remove also works after an interrupt.
func (l *lab) remove() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := l.redfleet(ctx, "lab", "down"); err != nil {
		return err
	}
	return os.RemoveAll(l.dir)
}
