package notify

import (
	"sync/atomic"

	"github.com/redfleet/redfleet/internal/metrics"
)

// count holds one receiver's metrics since this coordinator started.
type count struct {
	sent, failed, dropped, waiting int
	sending                        bool
}

// Counts exposes the metrics of Run. The zero value is ready to use.
type Counts struct{ receivers atomic.Pointer[[]*receiver] }

func (c *Counts) of(receivers []*receiver) {
	if c != nil {
		c.receivers.Store(&receivers)
	}
}

// Tell adds each receiver's metrics to s.
func (c *Counts) Tell(s metrics.Samples) {
	receivers := c.receivers.Load()
	if receivers == nil {
		return
	}
	for _, r := range *receivers {
		s, n := s.With("receiver", r.name), r.queue.count()
		s.Counter("redfleet_notify_sent_total", "Events that the receiver took from this coordinator.", float64(n.sent))
		s.Counter("redfleet_notify_failed_total", "Tries that failed.", float64(n.failed))
		s.Counter("redfleet_notify_dropped_total", "Events that the receiver refused, or that found no room to wait.", float64(n.dropped))
		s.Gauge("redfleet_notify_waiting", "Events that wait for the receiver; 0 where another coordinator sends.", float64(n.waiting))
		s.Flag("redfleet_notify_sending", "This coordinator is the one that sends to the receiver.", n.sending)
	}
}
