package engine

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/child"
)

const confName = "redis.conf"

// Process is the process of a temporary server. It leads its own process group, and never outlives this process.
type Process struct {
	PID int
	// Exited is closed when the process has exited. Err is then the result of waiting for it.
	Exited chan struct{}
	Err    error

	cancel context.CancelFunc
}

// StartProcess runs e's server in dir with the given configuration, until ctx is done or Kill is called.
func StartProcess(ctx context.Context, e Engine, dir, config string, output io.Writer) (*Process, error) {
	for _, args := range e.Modules {
		config += fleet.LoadModule + " " + redisconf.Join(args...) + "\n"
	}
	if err := os.WriteFile(filepath.Join(dir, confName), []byte(config+e.dataSettings), 0o600); err != nil {
		return nil, fmt.Errorf("write the temporary configuration: %w", err)
	}
	if e.RunAs != nil {
		if err := chownTree(dir, e.RunAs); err != nil {
			return nil, fmt.Errorf("set the owner of the temporary directory: %w", err)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	p := &Process{Exited: make(chan struct{}), cancel: cancel}
	cmd := exec.CommandContext(ctx, e.Server, confName)
	cmd.Env = []string{"LC_ALL=C"} // do not leak our environment
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = dir, output, output, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: e.RunAs}
	if err := child.Start(cmd, func(err error) { p.Err = err; close(p.Exited) }); err != nil {
		cancel()
		return nil, fmt.Errorf("start %s: %w", e.Server, err)
	}
	p.PID = cmd.Process.Pid
	return p, nil
}

// Kill kills the server without saving, and waits until it has exited.
func (p *Process) Kill() {
	p.cancel()
	<-p.Exited
}

// NewClient returns a client for a temporary server, which neither retries commands nor sends extra ones.
func NewClient(o *redis.Options) *redis.Client {
	o.Protocol, o.DisableIdentity, o.MaxRetries, o.PoolSize = 2, true, -1, 1
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	return redis.NewClient(o)
}

// chownTree gives dir and its contents to a user. A directory follows its contents, so that the user cannot replace
// them with links meanwhile.
func chownTree(dir string, user *syscall.Credential) error {
	var paths []string
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	for _, path := range slices.Backward(paths) {
		err = cmp.Or(err, os.Lchown(path, int(user.Uid), int(user.Gid)))
	}
	return err
}
