package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
)

// load is a set of connections that each send a pipeline, read its replies and repeat. Like
// redis-benchmark it uses one thread to save CPU, but it excludes connection setup from the results
// and verifies every reply.
type load struct {
	pipeline, replies []byte
	epoll             int
	conns             []loadConn
	events            []syscall.EpollEvent
	buffer            []byte
	open              int             // pipelines that wait for replies
	waits             []time.Duration // latencies of completed pipelines
}

type loadConn struct {
	fd        int
	sent, got int
	full      bool // the send buffer is full
	began     time.Time
}

// loadResult is the result of a run.
type loadResult struct {
	took time.Duration
	// waits are the sorted pipeline latencies, from first byte sent to last byte read.
	waits []time.Duration
}

func (l loadResult) quantile(share float64) time.Duration {
	return l.waits[int(share*float64(len(l.waits)-1))]
}

// withLoad opens the connections for the duration of f.
func withLoad(ctx context.Context, addr fleet.Addr, password string, conns int, pipeline, replies []byte, f func(*load) error) (err error) {
	l := &load{pipeline: pipeline, replies: replies, events: make([]syscall.EpollEvent, conns), buffer: make([]byte, 256<<10)}
	if l.epoll, err = syscall.EpollCreate1(syscall.EPOLL_CLOEXEC); err != nil {
		return err
	}
	defer func() {
		_ = syscall.Close(l.epoll)
		for _, c := range l.conns {
			_ = syscall.Close(c.fd)
		}
	}()
	for i := range conns {
		fd, err := bareSocket(ctx, addr, password)
		if err != nil {
			return err
		}
		l.conns = append(l.conns, loadConn{fd: fd})
		if err := l.watch(syscall.EPOLL_CTL_ADD, i); err != nil {
			return err
		}
	}
	return f(l)
}

// bareSocket returns an authenticated socket that is not registered with Go's poller.
func bareSocket(ctx context.Context, addr fleet.Addr, password string) (fd int, err error) {
	conn, err := logIn(ctx, addr, password)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	failed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(failed, err)
}

func (l *load) watch(op, i int) error {
	event := syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(i)}
	if l.conns[i].full {
		event.Events |= syscall.EPOLLOUT
	}
	return syscall.EpollCtl(l.epoll, op, l.conns[i].fd, &event)
}

// run sends pipelines for d, at least twice as many as there are connections, and waits for the
// last reply.
func (l *load) run(ctx context.Context, d time.Duration) (loadResult, error) {
	began := time.Now()
	l.waits = make([]time.Duration, 0, 1<<17)
	for i := range l.conns {
		if err := l.begin(i); err != nil {
			return loadResult{}, err
		}
	}
	for l.open > 0 {
		n, err := syscall.EpollWait(l.epoll, l.events, int(wireLimit.Milliseconds()))
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if n == 0 {
			err = fmt.Errorf("%d connections got no reply for %s", l.open, wireLimit)
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return loadResult{}, err
		}
		more := time.Since(began) < d || len(l.waits) < len(l.conns)
		for _, event := range l.events[:n] {
			if err := l.serve(event, more); err != nil {
				return loadResult{}, err
			}
		}
	}
	done := loadResult{took: time.Since(began), waits: l.waits}
	slices.Sort(done.waits)
	return done, nil
}

func (l *load) begin(i int) error {
	c := &l.conns[i]
	c.sent, c.got, c.began = 0, 0, time.Now()
	l.open++
	return l.send(i)
}

func (l *load) send(i int) error {
	c := &l.conns[i]
	n, err := syscall.Write(c.fd, l.pipeline[c.sent:])
	if err != nil && !errors.Is(err, syscall.EAGAIN) {
		return err
	}
	c.sent += max(n, 0)
	if full := c.sent < len(l.pipeline); full != c.full {
		c.full = full
		return l.watch(syscall.EPOLL_CTL_MOD, i)
	}
	return nil
}

func (l *load) serve(event syscall.EpollEvent, more bool) error {
	i := int(event.Fd)
	c := &l.conns[i]
	if event.Events&syscall.EPOLLOUT != 0 {
		if err := l.send(i); err != nil || event.Events == syscall.EPOLLOUT {
			return err
		}
	}
	n, err := syscall.Read(c.fd, l.buffer)
	switch {
	case errors.Is(err, syscall.EAGAIN):
		return nil
	case err != nil:
		return err
	case n == 0:
		return errors.New("a connection was closed")
	case !bytes.HasPrefix(l.replies[c.got:], l.buffer[:n]):
		return fmt.Errorf("got %.120q, want %.120q", l.buffer[:n], l.replies[c.got:])
	}
	if c.got += n; c.got < len(l.replies) {
		return nil
	}
	l.open, l.waits = l.open-1, append(l.waits, time.Since(c.began))
	if !more {
		return nil
	}
	return l.begin(i)
}
