package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/child"
)

const (
	confName   = "redis.conf"
	socketName = "s"
	// maxSocketPath is sockaddr_un's 108 bytes minus the terminating NUL.
	maxSocketPath = 107
	// pollEvery is the readiness poll interval. A start takes about 20 ms.
	pollEvery = 3 * time.Millisecond
	// scratchMemory limits a scratch server's address space. It allows for 128 I/O threads with 8
	// MB stacks.
	scratchMemory = 4 << 30
)

// scratchLines returns the first lines of a scratch server's configuration: no TCP port, and all
// files in the working directory. Every directive that a spec may set keeps its default.
func scratchLines() []string {
	return []string{
		"port 0",
		"unixsocket " + socketName,
		"unixsocketperm 700",
		"daemonize no",
		`logfile ""`,
	}
}

// scratch is a temporary server for querying the engine. It has no data or password and listens
// only on a socket in a private directory (mode 0700).
type scratch struct {
	dir    string
	cmd    *exec.Cmd
	output *tail
	ended  chan struct{} // closed when the process exits
	kill   context.CancelFunc
}

// refusal is the error for a server that exited during startup.
type refusal struct{ output string }

func (r *refusal) Error() string {
	return "the engine did not start: " + lastLine(r.output)
}

// try starts a scratch server with the given lines, calls ask (if not nil) once it is ready, and
// stops it. It always removes the process and its directory, and takes at most 5 s plus the time to
// kill the process. The error is a *refusal if the server exited during startup.
func (e Engine) try(ctx context.Context, lines []string, ask func(context.Context, *redis.Client) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "redfleet-engine-")
	if err != nil {
		return fmt.Errorf("create a temporary directory for the engine: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s, err := e.start(ctx, dir, lines)
	if err != nil {
		return err
	}
	defer s.end()
	if err := s.ready(ctx); err != nil {
		return err
	}
	client := s.dial()
	defer client.Close()
	if ask != nil {
		err = ask(ctx, client)
	}
	// SHUTDOWN closes the connection without a reply, so ignore the error. end kills a server that
	// does not exit.
	_ = client.ShutdownNoSave(ctx).Err()
	return err
}

func (e Engine) start(ctx context.Context, dir string, lines []string) (*scratch, error) {
	if n := len(filepath.Join(dir, socketName)); n > maxSocketPath {
		return nil, fmt.Errorf("the temporary directory path is too long for a socket (%d bytes, limit %d); set TMPDIR to a shorter path", n, maxSocketPath)
	}
	conf := strings.Join(append(scratchLines(), lines...), "\n") + "\n"
	if err := os.WriteFile(filepath.Join(dir, confName), []byte(conf), 0o600); err != nil {
		return nil, fmt.Errorf("write the temporary configuration: %w", err)
	}
	ctx, kill := context.WithCancel(ctx)
	s := &scratch{dir: dir, output: &tail{}, ended: make(chan struct{}), kill: kill}
	s.cmd = exec.CommandContext(ctx, e.Server, confName)
	s.cmd.Dir = dir
	s.cmd.Env = []string{"LC_ALL=C"} // do not leak our environment
	s.cmd.Stdout, s.cmd.Stderr = s.output, s.output
	s.cmd.WaitDelay = time.Second
	if err := child.Start(s.cmd, func(error) { close(s.ended) }); err != nil { // the output explains an exit
		kill()
		return nil, fmt.Errorf("start %s: %w", e.Server, err)
	}
	// A value such as databases 2000000000 must not exhaust the host's memory.
	limit := unix.Rlimit{Cur: scratchMemory, Max: scratchMemory}
	_ = unix.Prlimit(s.cmd.Process.Pid, unix.RLIMIT_AS, &limit, nil) // it may have exited
	return s, nil
}

// ready waits until the socket accepts connections.
func (s *scratch) ready(ctx context.Context) error {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	var dialer net.Dialer
	for {
		conn, err := dialer.DialContext(ctx, "unix", filepath.Join(s.dir, socketName))
		if err == nil {
			return conn.Close()
		}
		select {
		case <-s.ended:
			if ctx.Err() != nil {
				return fmt.Errorf("the engine was not ready in time: %w", ctx.Err())
			}
			return &refusal{output: s.output.String()}
		case <-ctx.Done():
			return fmt.Errorf("the engine was not ready in time: %w", ctx.Err())
		case <-tick.C:
		}
	}
}

// dial returns a client that neither retries commands nor sends extra ones. It retries dialing,
// because with a small tcp-backlog the connection from ready can still fill the queue.
func (s *scratch) dial() *redis.Client {
	return redis.NewClient(&redis.Options{
		Network: "unix", Addr: filepath.Join(s.dir, socketName),
		Protocol: 2, DisableIdentity: true, MaxRetries: -1, DialerRetries: 20, DialerRetryTimeout: pollEvery, PoolSize: 1,
		ContextTimeoutEnabled:    true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// end waits briefly for the process to exit, and then kills it.
func (s *scratch) end() {
	defer s.kill()
	patience := time.NewTimer(time.Second)
	defer patience.Stop()
	select {
	case <-s.ended:
		return
	case <-patience.C:
	}
	s.kill()
	<-s.ended
}

// tail keeps the end of a process's output. It is read only after its single writer has finished.
type tail struct{ buf bytes.Buffer }

const tailSize = 16 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.buf.Write(p)
	if over := t.buf.Len() - tailSize; over > 0 {
		t.buf.Next(over)
	}
	return len(p), nil
}

func (t *tail) String() string { return t.buf.String() }

// lastLine returns the last line of out, truncated for an error message.
func lastLine(out string) string {
	out = strings.TrimSpace(out)
	return firstLine([]byte(out[strings.LastIndexByte(out, '\n')+1:]))
}
