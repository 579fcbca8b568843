// Package metrics serves a daemon's /metrics to Prometheus.
//
// Nothing is counted here, and nothing is kept between two scrapes: a daemon says at each one
// what is true, so a series ends with the thing that it tells of.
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
	// atOnce scrapes are served; two of Prometheus and a person fit.
	atOnce = 4
	// patience is how long a scrape may keep its place, also where nobody reads the answer.
	patience = 10 * time.Second
)

// Handler answers each scrape with what collect says. Collect has to end soon after its
// context does. A sample that is said twice, or under a name that had another type or help, is left
// out, and the rest is served.
func Handler(collect func(context.Context, Samples)) http.Handler {
	places := make(chan struct{}, atOnce)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
		default:
			http.Error(w, "too many scrapes are under way at once; try again, or scrape less often", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(patience)) // a writer without one does not block
		registry := prometheus.NewRegistry()
		registry.MustRegister(collector(func(out chan<- prometheus.Metric) { collect(ctx, Samples{out: out}) }))
		// A compressor takes a megabyte, which is more than an agent has to say.
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, DisableCompression: true}).ServeHTTP(w, r)
	})
}

// collector describes nothing beforehand, so it cannot be refused.
type collector func(chan<- prometheus.Metric)

func (collector) Describe(chan<- *prometheus.Desc)       {}
func (c collector) Collect(out chan<- prometheus.Metric) { c(out) }

// Samples takes the samples of one scrape, from any goroutine, until collect returns.
type Samples struct {
	out    chan<- prometheus.Metric
	labels prometheus.Labels
}

// With gives Samples whose samples have these labels too: a name, its value, the next name.
func (s Samples) With(pairs ...string) Samples {
	labels := make(prometheus.Labels, len(s.labels)+len(pairs)/2)
	maps.Copy(labels, s.labels)
	for i := 0; i+1 < len(pairs); i += 2 {
		labels[pairs[i]] = strings.ToValidUTF8(pairs[i+1], "\uFFFD")
	}
	return Samples{out: s.out, labels: labels}
}

// Gauge says a value that goes up and down.
func (s Samples) Gauge(name, help string, value float64) {
	s.say(prometheus.NewConstMetric(s.describe(name, help), prometheus.GaugeValue, value))
}

// Flag says a gauge that is 1 or 0.
func (s Samples) Flag(name, help string, on bool) {
	if on {
		s.Gauge(name, help, 1)
	} else {
		s.Gauge(name, help, 0)
	}
}

// Counter says a value that only grows while its process lives.
func (s Samples) Counter(name, help string, value float64) {
	s.say(prometheus.NewConstMetric(s.describe(name, help), prometheus.CounterValue, value))
}

// Histogram says how many of count observations were at most each bound.
func (s Samples) Histogram(name, help string, count uint64, sum float64, buckets map[float64]uint64) {
	s.say(prometheus.NewConstHistogram(s.describe(name, help), count, sum, buckets))
}

// Summary says the quantiles of count observations.
func (s Samples) Summary(name, help string, count uint64, sum float64, quantiles map[float64]float64) {
	s.say(prometheus.NewConstSummary(s.describe(name, help), count, sum, quantiles))
}

func (s Samples) describe(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, nil, s.labels)
}

// say drops a sample that the library refuses: one bad name is not to cost the whole scrape.
func (s Samples) say(m prometheus.Metric, err error) {
	if err == nil {
		s.out <- m
	}
}
