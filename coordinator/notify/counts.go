package notify

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// count is what this coordinator did for one receiver since it started.
type count struct {
	sent, failed, dropped, waiting int
	sending                        bool
}

// Counts are the metrics of a Run. The zero value has none yet.
type Counts struct{ receivers atomic.Pointer[[]*receiver] }

func (c *Counts) of(receivers []*receiver) {
	if c != nil {
		c.receivers.Store(&receivers)
	}
}

// Describe names nothing beforehand, which makes it an unchecked collector.
func (*Counts) Describe(chan<- *prometheus.Desc) {}

// Collect gives the counts of each receiver.
func (c *Counts) Collect(out chan<- prometheus.Metric) {
	receivers := c.receivers.Load()
	if receivers == nil {
		return
	}
	for _, r := range *receivers {
		labels := prometheus.Labels{"fleet": r.Config.Fleet, "coordinator": r.Config.Name, "receiver": r.name}
		put := func(name, help string, kind prometheus.ValueType, value int) {
			out <- prometheus.MustNewConstMetric(prometheus.NewDesc("redfleet_notify_"+name, help, nil, labels), kind, float64(value))
		}
		n, sending := r.queue.count(), 0
		if n.sending {
			sending = 1
		}
		put("sent_total", "Events that the receiver took from this coordinator.", prometheus.CounterValue, n.sent)
		put("failed_total", "Tries that failed.", prometheus.CounterValue, n.failed)
		put("dropped_total", "Events that the receiver refused, or that found no room to wait.", prometheus.CounterValue, n.dropped)
		put("waiting", "Events that wait for the receiver; 0 where another coordinator sends.", prometheus.GaugeValue, n.waiting)
		put("sending", "1 where this coordinator is the one that sends to the receiver.", prometheus.GaugeValue, sending)
	}
}
