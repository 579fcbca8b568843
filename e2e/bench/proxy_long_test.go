//go:build long

package main

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/clients"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
)

// TestProxiedLong checks the proxy's guarantees for every client and change. `make e2e-proxy` also
// checks timing.
func TestProxiedLong(t *testing.T) {
	results := 0
	onOwnNet(t, proxiedBench{rounds: 1, print: func(r proxiedResult) {
		t.Log(r)
		results++
		if why := r.wrong(); why != "" {
			t.Errorf("%s, %s: %s", r.change, r.client, why)
		}
	}}.run)
	if want := len(proxiedChanges()) * len(clients.PlainNames()); results != want {
		t.Errorf("%d results, want %d", results, want)
	}
}

// TestProxySpeedLong checks that a minimal `make bench-proxy` prints every kind of result.
func TestProxySpeedLong(t *testing.T) {
	var lines []string
	onOwnNet(t, speedBench{pipelines: []int{16}, conns: []int{5}, sizes: []int{16384}, rounds: 1, window: 100 * time.Millisecond, idle: 100,
		print: func(line string) { lines = append(lines, line) }}.run)
	want := regexp.MustCompile(`^(proxy p=16 conns=5 op=[gs]et size=16384( \w+_rps=[1-9]\d*){3} ratio_direct=\S+ ratio_haproxy=\S+ p99_us=[1-9].*\n){2}` +
		`proxy idle=100 rss_mb=[1-9].*\n(proxy abuse=\S+ p99_us=[1-9]\d* calm_p99_us=[1-9]\d* longest_ms=\S+ rss_mb=[1-9].*\n){3}$`)
	if got := strings.Join(lines, "\n") + "\n"; !want.MatchString(got) {
		t.Errorf("got:\n%s", got)
	}
}

// TestProxySuiteLong runs the units of Redis's test suite that cover connection state.
func TestProxySuiteLong(t *testing.T) {
	onOwnNet(t, suiteBench{only: "unit/protocol,unit/multi,unit/quit,unit/pubsub,unit/tracking", print: func(line string) { t.Log(line) }}.run)
}

// onOwnNet runs a benchmark on addresses that no other test uses.
func onOwnNet(t *testing.T, bench func(context.Context, *machine) error) {
	t.Helper()
	binary := buildAtRoot(t)
	network := strings.TrimSuffix((&fleettest.Nets{}).Take(t), ".")
	if err := withMachine(t.Context(), binary, func(m *machine) error {
		m.net = network
		return bench(t.Context(), m)
	}); err != nil {
		t.Fatal(err)
	}
}
