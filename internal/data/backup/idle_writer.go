package backup

import (
	"io"
	"runtime"
	"time"

	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// minRate is the minimum read rate in bytes per second, so that a fork does not last hours on a
// busy host.
const minRate = 32 << 20

// idleWriter writes on an idle-priority thread as long as that sustains minRate. Backpressure also
// slows the fork that produces the snapshot.
type idleWriter struct {
	to io.Writer
	// from is closed after the masters' write pause, which yielding must not prolong.
	from    <-chan struct{}
	work    chan func()
	spent   time.Duration
	written int64
}

func newIdleWriter(to io.Writer, from <-chan struct{}) *idleWriter {
	w := &idleWriter{to: to, from: from, work: make(chan func())}
	go func() {
		runtime.LockOSThread()       // so the thread ends with this goroutine
		_ = osdep.ScheduleWhenIdle() // best effort
		for f := range w.work {
			f()
		}
	}()
	return w
}

func (w *idleWriter) Write(b []byte) (n int, err error) {
	began, done := time.Now(), make(chan struct{})
	write := func() {
		defer close(done)
		n, err = w.to.Write(b)
	}
	if w.yields() {
		w.work <- write
	} else {
		write()
	}
	<-done
	w.spent, w.written = w.spent+time.Since(began), w.written+int64(n)
	return n, err
}

func (w *idleWriter) yields() bool {
	return wakeup.Received(w.from) && w.spent.Seconds() <= float64(w.written)/minRate
}

func (w *idleWriter) close() { close(w.work) }
