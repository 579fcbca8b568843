// Package metrics serves a daemon's /metrics to Prometheus.
//
// It keeps no state. The daemon supplies all values on each scrape, so a series disappears with the
// object it describes.
package metrics

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

const (
	// maxScrapes limits concurrent scrapes. It allows for two Prometheus servers and an operator.
	maxScrapes = 4
	// scrapeTimeout is the scrape timeout, including writing the response.
	scrapeTimeout = 10 * time.Second
)

// Handler returns a handler that calls collect on each scrape. collect must return promptly when
// its context is done. Duplicate samples, and those with an inconsistent type or help text, are
// dropped without failing the scrape.
func Handler(collect func(context.Context, Samples)) http.Handler {
	places := make(chan struct{}, maxScrapes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
		default:
			http.Error(w, "too many concurrent scrapes; try again, or scrape less often", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), scrapeTimeout)
		defer cancel()
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(scrapeTimeout)) // writers without deadlines do not block
		registry := prometheus.NewRegistry()
		registry.MustRegister(collector(func(out chan<- prometheus.Metric) { collect(ctx, Samples{out: out}) }))
		// A compressor allocates a megabyte, more than an agent's entire response.
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, DisableCompression: true}).ServeHTTP(w, r)
	})
}

// collector is an unchecked collector, so registration cannot fail.
type collector func(chan<- prometheus.Metric)

func (collector) Describe(chan<- *prometheus.Desc)       {}
func (c collector) Collect(out chan<- prometheus.Metric) { c(out) }

// Samples collects one scrape. It is safe for concurrent use until collect returns.
type Samples struct {
	out    chan<- prometheus.Metric
	labels prometheus.Labels
}

// With returns a copy of s with extra labels, given as name-value pairs.
func (s Samples) With(pairs ...string) Samples {
	labels := make(prometheus.Labels, len(s.labels)+len(pairs)/2)
	maps.Copy(labels, s.labels)
	for i := 0; i+1 < len(pairs); i += 2 {
		labels[pairs[i]] = strings.ToValidUTF8(pairs[i+1], "\uFFFD")
	}
	return Samples{out: s.out, labels: labels}
}

// Gauge emits a gauge.
func (s Samples) Gauge(name, help string, value float64) {
	s.emit(prometheus.NewConstMetric(s.describe(name, help), prometheus.GaugeValue, value))
}

// Flag emits a gauge that is 1 or 0.
func (s Samples) Flag(name, help string, on bool) {
	if on {
		s.Gauge(name, help, 1)
	} else {
		s.Gauge(name, help, 0)
	}
}

// Counter emits a counter.
func (s Samples) Counter(name, help string, value float64) {
	s.emit(prometheus.NewConstMetric(s.describe(name, help), prometheus.CounterValue, value))
}

// Histogram emits a histogram. buckets maps upper bounds to cumulative counts.
func (s Samples) Histogram(name, help string, count uint64, sum float64, buckets map[float64]uint64) {
	s.emit(prometheus.NewConstHistogram(s.describe(name, help), count, sum, buckets))
}

// Summary emits a summary with the given quantiles.
func (s Samples) Summary(name, help string, count uint64, sum float64, quantiles map[float64]float64) {
	s.emit(prometheus.NewConstSummary(s.describe(name, help), count, sum, quantiles))
}

func (s Samples) describe(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, nil, s.labels)
}

// emit emits m unless it is invalid, so that one bad name cannot fail the scrape.
func (s Samples) emit(m prometheus.Metric, err error) {
	if err == nil {
		s.out <- m
	}
}
