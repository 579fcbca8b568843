package backup

import (
	"io"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// leastPace is how many bytes a second a snapshot is read at also where no core is free: its fork must not live for hours.
const leastPace = 32 << 20

// gentle writes on a thread that runs only where nothing else wants to, for as long as that keeps the pace. A snapshot
// comes no faster than it is read, so the fork that writes it yields too.
type gentle struct {
	to io.Writer
	// from is closed when the masters' writes are no longer held, which must not take longer for this.
	from    <-chan struct{}
	work    chan func()
	spent   time.Duration
	written int64
}

func gently(to io.Writer, from <-chan struct{}) *gentle {
	g := &gentle{to: to, from: from, work: make(chan func())}
	go func() {
		runtime.LockOSThread()                                                // so the thread ends with this goroutine
		_ = unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0) // it is as good a backup without
		for f := range g.work {
			f()
		}
	}()
	return g
}

func (g *gentle) Write(b []byte) (n int, err error) {
	began, done := time.Now(), make(chan struct{})
	write := func() {
		defer close(done)
		n, err = g.to.Write(b)
	}
	if g.yields() {
		g.work <- write
	} else {
		write()
	}
	<-done
	g.spent, g.written = g.spent+time.Since(began), g.written+int64(n)
	return n, err
}

func (g *gentle) yields() bool {
	select {
	case <-g.from:
		return g.spent.Seconds() <= float64(g.written)/leastPace
	default:
		return false
	}
}

func (g *gentle) close() { close(g.work) }
