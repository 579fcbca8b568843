package machine

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// relay implements an Impairment by forwarding packets between two TAP devices, one on the lab's bridge
// and one on the node's side bridge. The devices cannot outlive this process.
type relay struct {
	side       string // bridge with only this node
	taps       [2]tap
	impairment atomic.Pointer[Impairment]
	all        sync.WaitGroup
	stop       chan struct{}
}

type tap struct {
	name string
	file *os.File
}

// queued is a packet in flight.
type queued struct {
	frame []byte
	due   time.Time
}

const (
	// frameLimit exceeds the largest frame of a device that does not coalesce packets.
	frameLimit = 2048
	// queueLimit caps the packets in flight per direction. The excess is dropped.
	queueLimit = 4096
)

// newRelay creates the TAP devices and starts forwarding. The caller attaches them to the bridges.
func (l *Lab) newRelay(node string, line Impairment) (*relay, error) {
	r := &relay{side: node + ".x", stop: make(chan struct{})}
	r.impairment.Store(&line)
	err := l.inNetwork(func() error {
		for i, end := range []string{".a", ".b"} {
			t, err := newTap(node + end)
			if err != nil {
				return err
			}
			r.taps[i] = t
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("a relay for %s: %w", node, err), r.closeTaps())
	}
	r.forward(r.taps[0], r.taps[1])
	r.forward(r.taps[1], r.taps[0])
	return r, nil
}

// newTap creates a TAP device in this thread's network namespace.
func newTap(name string) (tap, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return tap{}, fmt.Errorf("/dev/net/tun: %w (disturbed lines need the kernel's module tun)", err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		return tap{}, errors.Join(fmt.Errorf("device %s: %w", name, err), unix.Close(fd))
	}
	return tap{name: name, file: os.NewFile(uintptr(fd), name)}, nil
}

// forward forwards packets in one direction until the relay is closed.
func (r *relay) forward(from, to tap) {
	queue := make(chan queued, queueLimit)
	r.all.Go(func() { r.read(from, queue) })
	r.all.Go(func() { r.write(to, queue) })
}

func (r *relay) read(from tap, queue chan<- queued) {
	defer close(queue)
	var last time.Time
	for {
		frame := make([]byte, frameLimit)
		size, err := from.file.Read(frame)
		if err != nil {
			return // closed
		}
		line := r.impairment.Load()
		if line.loses(chance()) {
			continue
		}
		last = line.due(time.Now(), last, chance())
		select {
		case queue <- queued{frame[:size], last}:
		default:
		}
	}
}

func (r *relay) write(to tap, queue <-chan queued) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for packet := range queue {
		timer.Reset(time.Until(packet.due))
		select {
		case <-timer.C:
		case <-r.stop:
			return
		}
		// If the device is down or closed, the packet is lost.
		_, _ = to.file.Write(packet.frame)
	}
}

// close stops the relay and removes its devices, dropping packets in flight.
func (r *relay) close() error {
	close(r.stop)
	err := r.closeTaps()
	r.all.Wait()
	return err
}

func (r *relay) closeTaps() error {
	var errs []error
	for _, t := range r.taps {
		if t.file != nil {
			errs = append(errs, t.file.Close())
		}
	}
	return errors.Join(errs...)
}
