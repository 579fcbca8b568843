package notify

import (
	"sync/atomic"

	"github.com/redfleet/redfleet/internal/sys/metrics"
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
		s.Counter("redfleet_notify_sent_total", "Events delivered to the receiver by this coordinator.", float64(n.sent))
		s.Counter("redfleet_notify_failed_total", "Failed delivery attempts.", float64(n.failed))
		s.Counter("redfleet_notify_dropped_total", "Events rejected by the receiver or dropped from a full queue.", float64(n.dropped))
		s.Gauge("redfleet_notify_waiting", "Events queued for the receiver; 0 if another coordinator is the sender.", float64(n.waiting))
		s.Flag("redfleet_notify_sending", "1 if this coordinator is the sender for the receiver.", n.sending)
	}
}
