package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// speedBench measures the same load at the server, through HAProxy and through redfleet's proxy.
type speedBench struct {
	pipelines, conns, sizes []int
	// ops and only are comma-separated lists of speedOps and speedParts. Empty means all.
	ops, only string
	rounds    int
	// window is how long each endpoint is measured per round.
	window time.Duration
	idle   int
	print  func(line string)
	// missed, if set, receives each target that a load misses.
	missed func(error)
}

// Targets for the proxy's rate: of HAProxy's under any load, and of the server's with many plain clients.
const minHAProxyRatio, minDirectRatio = 1.0, 0.9

func speedParts() []string { return []string{"speed", "idle", "abuse"} }

func speedOps() []string { return []string{"get", "set"} }

// speedCase is one kind of load.
type speedCase struct {
	pipeline, conns, size int
	op                    string
}

func (c speedCase) String() string {
	return fmt.Sprintf("p=%d conns=%d op=%s size=%d", c.pipeline, c.conns, c.op, c.size)
}

// wire returns the encoded pipeline and its expected replies. All connections use the same key.
func (c speedCase) wire() (pipeline, replies []byte) {
	command, reply := request("GET", c.key()), bulk(c.value())
	if c.op == "set" {
		command, reply = request("SET", c.key(), c.value()), replyOK
	}
	return bytes.Repeat(command, c.pipeline), bytes.Repeat([]byte(reply), c.pipeline)
}

func (c speedCase) key() string { return fmt.Sprintf("bench:%d", c.size) }

func (c speedCase) value() string { return strings.Repeat("v", c.size) }

func (b speedBench) cases() (cases []speedCase) {
	for _, size := range b.sizes {
		for _, pipeline := range b.pipelines {
			for _, conns := range b.conns {
				for _, op := range speedOps() {
					if among(b.ops, op) {
						cases = append(cases, speedCase{pipeline: pipeline, conns: conns, size: size, op: op})
					}
				}
			}
		}
	}
	return cases
}

func (b speedBench) run(ctx context.Context, m *machine) error {
	parts := map[string]func() error{
		"speed": func() error { return m.withStandalone(ctx, func(s *standalone) error { return b.speed(ctx, s) }) },
		"idle":  func() error { return m.withStandalone(ctx, func(s *standalone) error { return b.idleClients(ctx, s) }) },
		"abuse": func() error { return b.abuse(ctx, m) },
	}
	for _, part := range speedParts() {
		if !among(b.only, part) {
			continue
		}
		if err := parts[part](); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}
	return nil
}

func (b speedBench) speed(ctx context.Context, s *standalone) error {
	return s.withHAProxy(ctx, func(haproxy *endpoint) error {
		return s.withProxy(ctx, func(proxy *endpoint) error {
			for _, c := range b.cases() {
				ways := []*endpointResult{{endpoint: s.server}, {endpoint: haproxy}, {endpoint: proxy}}
				if err := b.compare(ctx, s, c, ways); err != nil {
					return fmt.Errorf("%s: %w", c, err)
				}
				b.print(c.line(ways[0], ways[1], ways[2]))
				if err := c.judge(ways[0], ways[1], ways[2]); err != nil && b.missed != nil {
					b.missed(err)
				}
			}
			return nil
		})
	})
}

// compare measures the endpoints in turn, rotating their order each round.
func (b speedBench) compare(ctx context.Context, s *standalone, c speedCase, ways []*endpointResult) error {
	if err := s.set(ctx, c.key(), c.value()); err != nil {
		return err
	}
	for round := range b.rounds {
		for i := range ways {
			w := ways[(round+i)%len(ways)]
			if err := w.measure(ctx, s.password, c, b.window); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
		}
	}
	return nil
}

// endpointResult holds one endpoint's results for one load, by round.
type endpointResult struct {
	*endpoint
	rates    []float64
	p50, p99 []time.Duration
	// requests and cpu are totals over all rounds, because the kernel counts in 10 ms ticks.
	requests int
	cpu      time.Duration
}

func (w *endpointResult) measure(ctx context.Context, password string, c speedCase, window time.Duration) error {
	pipeline, replies := c.wire()
	return withLoad(ctx, w.addr, password, c.conns, pipeline, replies, func(l *load) error {
		if _, err := l.run(ctx, window/10); err != nil { // warm up the buffers
			return err
		}
		before, err := usageOf(w.pid())
		if err != nil {
			return err
		}
		done, err := l.run(ctx, window)
		if err != nil {
			return err
		}
		after, err := usageOf(w.pid())
		requests := len(done.waits) * c.pipeline
		w.rates = append(w.rates, float64(requests)/done.took.Seconds())
		w.p50, w.p99 = append(w.p50, done.quantile(0.5)), append(w.p99, done.quantile(0.99))
		w.requests, w.cpu = w.requests+requests, w.cpu+after.cpu-before.cpu
		return err
	})
}

func (w *endpointResult) rate() float64 { return median(w.rates) }

// ratioTo returns the median of the rounds' ratios, which a change in the host's speed affects less than the rates.
func (w *endpointResult) ratioTo(other *endpointResult) float64 {
	ratios := slices.Clone(w.rates)
	for round := range ratios {
		ratios[round] /= other.rates[round]
	}
	return median(ratios)
}

// judge returns an error if the proxy misses a target.
func (c speedCase) judge(direct, haproxy, ours *endpointResult) error {
	check := func(other *endpointResult, target float64) error {
		if ratio := ours.ratioTo(other); ratio < target {
			ratio = min(ratio, target-0.001) // so that it is not rounded up to the goal
			return fmt.Errorf("missed the goal of %.1f × %s: %s reached %.3f × %[2]s", target, other.name, c, ratio)
		}
		return nil
	}
	if c.pipeline == 1 && c.conns == 50 && c.size == 64 {
		return errors.Join(check(haproxy, minHAProxyRatio), check(direct, minDirectRatio))
	}
	return check(haproxy, minHAProxyRatio)
}

func (c speedCase) line(direct, haproxy, ours *endpointResult) string {
	line := fmt.Sprintf("proxy %s direct_rps=%.0f haproxy_rps=%.0f redfleet_rps=%.0f ratio_direct=%.2f ratio_haproxy=%.2f p99_us=%d",
		c, direct.rate(), haproxy.rate(), ours.rate(),
		ours.ratioTo(direct), ours.ratioTo(haproxy), median(ours.p99).Microseconds())
	for _, w := range []*endpointResult{direct, haproxy, ours} {
		line += fmt.Sprintf(" %[1]s_p50_us=%[2]d %[1]s_p99_us=%[3]d", w.name, median(w.p50).Microseconds(), median(w.p99).Microseconds())
	}
	for _, w := range []*endpointResult{haproxy, ours} {
		line += fmt.Sprintf(" %s_cpu_ms_per_100k=%.0f", w.name, float64(w.cpu.Milliseconds())*100_000/float64(w.requests))
	}
	return line
}
