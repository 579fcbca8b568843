//go:build long

package dashboards

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/consul/consultest"
)

// interval is the scrape interval and timeout.
const interval = 3 * time.Second

// prometheus is the address of a Prometheus server.
type prometheus string

// startPrometheus starts Prometheus with a shipped configuration file. edits are old, new string
// pairs.
func startPrometheus(t *testing.T, program, file string, edits ...string) prometheus {
	t.Helper()
	config := fmt.Sprintf("global: {scrape_interval: %s}\n", interval) + strings.NewReplacer(edits...).Replace(read(t, root+"/packaging/prometheus/"+file))
	if strings.Contains(config, `"10.`) || strings.Contains(config, ":8500\n") {
		t.Fatalf("an example's address is left, which is not the test's to scrape:\n%s", config)
	}
	addr := consultest.FreeAddr(t)
	background(t, nil, program, "--config.file", write(t, file, config), "--storage.tsdb.path", t.TempDir(), "--web.listen-address", addr)
	return prometheus(addr)
}

func get(url string) (string, error) {
	resp, err := (&http.Client{Timeout: 10 * time.Second}).Get(url)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

func (p prometheus) ask(path string, query url.Values, data any) error {
	body, err := get(fmt.Sprintf("http://%s/api/v1/%s?%s", p, path, query.Encode()))
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), &struct{ Data any }{data})
}

// await waits until an instant query returns want. Each series is formatted as its label values
// followed by its value.
func (p prometheus) await(t *testing.T, query string, labels []string, want ...string) {
	t.Helper()
	slices.Sort(want)
	consultest.Eventually(t, time.Minute, func() (bool, string) {
		var data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
		err := p.ask("query", url.Values{"query": {query}}, &data)
		var got []string
		for _, series := range data.Result {
			var words []string
			for _, label := range labels {
				words = append(words, series.Metric[label])
			}
			got = append(got, strings.Join(append(words, fmt.Sprint(series.Value[1])), " "))
		}
		if slices.Sort(got); err == nil && slices.Equal(got, want) {
			return true, ""
		}
		time.Sleep(200 * time.Millisecond)
		return false, fmt.Sprintf("%s gives %q, %v; want %q", query, got, err, want)
	})
}

// draws returns an error if query has no finite data point in the last two minutes.
func (p prometheus) draws(query string) error {
	var data struct{ Result []struct{ Values [][2]any } }
	now := time.Now().Unix()
	if err := p.ask("query_range", url.Values{"query": {query}, "start": {fmt.Sprint(now - 120)}, "end": {fmt.Sprint(now)}, "step": {interval.String()}}, &data); err != nil {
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
