package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

const (
	socketName = "s"
	// maxSocketPath is the limit on macOS, where osdep.ShortPath cannot shorten a path.
	maxSocketPath = 103
	// pollInterval is the readiness poll interval. A start takes about 20 ms.
	pollInterval = 3 * time.Millisecond
	// probeMemory limits a probe server's address space. It allows for 128 I/O threads with 8
	// MB stacks.
	probeMemory = 4 << 30
)

// probeLines returns the first lines of a probe server's configuration: no TCP port, and all
// files in the working directory. Every directive that a spec may set keeps its default.
func probeLines() []string {
	return []string{
		"port 0",
		"unixsocket " + socketName,
		"unixsocketperm 700",
		"daemonize no",
		`logfile ""`,
	}
}

// startupError is the error for a server that exited during startup.
type startupError struct{ output string }

func (e *startupError) Error() string {
	return "the engine did not start: " + lastLine(e.output)
}

// withProbeServer starts a server with the given lines, calls query (if not nil) once it is ready, and stops it. The
// server has no data or password, and listens only on a socket in a private directory. The process and the directory
// are always removed, within 5 s plus the time to kill the process. The error is a *startupError if the server exited
// during startup.
func (e Engine) withProbeServer(ctx context.Context, lines []string, query func(context.Context, *redis.Client) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "redfleet-engine-")
	if err != nil {
		return fmt.Errorf("create a temporary directory for the engine: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	handle, err := os.Open(dir) //nolint:gosec // just created
	if err != nil {
		return err
	}
	defer handle.Close()
	socket := filepath.Join(osdep.ShortPath(handle), socketName)
	if len(socket) > maxSocketPath {
		return fmt.Errorf("the temporary directory path is too long for a socket (%d bytes, limit %d); set TMPDIR to a shorter path",
			len(socket), maxSocketPath)
	}
	output := &tailBuffer{}
	server, err := StartProcess(ctx, e, dir, strings.Join(append(probeLines(), lines...), "\n")+"\n", output)
	if err != nil {
		return err
	}
	defer func() {
		select {
		case <-server.Exited:
		case <-time.After(time.Second):
		}
		server.Kill()
	}()
	// A value such as databases 2000000000 must not exhaust the host's memory.
	_ = osdep.LimitMemory(server.PID, probeMemory) // it may have exited
	if err := awaitSocket(ctx, server, socket, output, len(e.Modules) > 0); err != nil {
		return err
	}
	client := NewClient(&redis.Options{Network: "unix", Addr: socket, Dialer: dialSocket, DialerRetries: 1, ContextTimeoutEnabled: true})
	defer client.Close()
	if query != nil {
		err = query(ctx, client)
	}
	// SHUTDOWN closes the connection without a reply, so ignore the error.
	_ = client.ShutdownNoSave(ctx).Err()
	return err
}

// dialSocket waits while the socket's queue is full. With a small tcp-backlog, the connection from awaitSocket fills it.
func dialSocket(ctx context.Context, network, path string) (net.Conn, error) {
	var dialer net.Dialer
	for {
		conn, err := dialer.DialContext(ctx, network, path)
		if !errors.Is(err, syscall.EAGAIN) || ctxtime.Sleep(ctx, pollInterval) != nil {
			return conn, err
		}
	}
}

// awaitSocket waits until the server's socket accepts connections. A server can open it before it loads its modules,
// so with those it must also respond.
func awaitSocket(ctx context.Context, server *Process, socket string, output *tailBuffer, modules bool) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var dialer net.Dialer
	for {
		conn, err := dialer.DialContext(ctx, "unix", socket)
		if err == nil && modules { // the server's exit ends the read, at the latest with ctx
			_, _ = conn.Write([]byte("PING\r\n"))
			if _, err = conn.Read(make([]byte, 1)); err != nil {
				_ = conn.Close()
			}
		}
		if err == nil {
			return conn.Close()
		}
		select {
		case <-server.Exited:
			if ctx.Err() != nil {
				return fmt.Errorf("the engine was not ready in time: %w", ctx.Err())
			}
			return &startupError{output: output.String()}
		case <-ctx.Done():
			return fmt.Errorf("the engine was not ready in time: %w", ctx.Err())
		case <-tick.C:
		}
	}
}

// tailBuffer keeps the end of a process's output. It is read only after its single writer has finished.
type tailBuffer struct{ buf bytes.Buffer }

const tailSize = 16 << 10

func (t *tailBuffer) Write(p []byte) (int, error) {
	t.buf.Write(p)
	if over := t.buf.Len() - tailSize; over > 0 {
		t.buf.Next(over)
	}
	return len(p), nil
}

func (t *tailBuffer) String() string { return t.buf.String() }

// lastLine returns the last line of out, truncated for an error message.
func lastLine(out string) string {
	out = strings.TrimSpace(out)
	return firstLine([]byte(out[strings.LastIndexByte(out, '\n')+1:]))
}
