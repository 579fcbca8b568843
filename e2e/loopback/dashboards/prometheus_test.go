//go:build long

package dashboards

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// interval is the scrape interval and timeout.
const interval = 3 * time.Second

type prometheus struct{ fleettest.Prometheus }

// startPrometheus starts Prometheus with a shipped configuration file. edits are old, new string
// pairs.
func startPrometheus(t *testing.T, program, file string, edits ...string) prometheus {
	t.Helper()
	config := fmt.Sprintf("global: {scrape_interval: %s}\n", interval) + strings.NewReplacer(edits...).Replace(fleettest.ReadFile(t, root+"/packaging/prometheus/"+file))
	if strings.Contains(config, `"10.`) || strings.Contains(config, ":8500\n") {
		t.Fatalf("an example's address is left, which is not the test's to scrape:\n%s", config)
	}
	return prometheus{fleettest.StartPrometheus(t, program, config)}
}

// await waits until an instant query returns want. Each series is formatted as its label values
// followed by its value.
func (p prometheus) await(t *testing.T, query string, labels []string, want ...string) {
	t.Helper()
	slices.Sort(want)
	waittest.NoError(t, time.Minute, func() error {
		var data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
		err := p.API("query", url.Values{"query": {query}}, &data)
		var got []string
		for _, series := range data.Result {
			var words []string
			for _, label := range labels {
				words = append(words, series.Metric[label])
			}
			got = append(got, strings.Join(append(words, fmt.Sprint(series.Value[1])), " "))
		}
		slices.Sort(got)
		return fleettest.Expect(err == nil && slices.Equal(got, want), "%s gives %q, %v; want %q", query, got, err, want)
	})
}

// hasPoints returns an error if query has no finite data point in the last two minutes.
func (p prometheus) hasPoints(query string) error {
	var data struct{ Result []struct{ Values [][2]any } }
	now := time.Now().Unix()
	if err := p.API("query_range", url.Values{"query": {query}, "start": {fmt.Sprint(now - 120)}, "end": {fmt.Sprint(now)}, "step": {interval.String()}}, &data); err != nil {
		return err
	}
	for _, series := range data.Result {
		for _, point := range series.Values {
			if v, err := strconv.ParseFloat(fmt.Sprint(point[1]), 64); err == nil && !math.IsNaN(v) && !math.IsInf(v, 0) {
				return nil
			}
		}
	}
	return fmt.Errorf("no data in %d series", len(data.Result))
}
