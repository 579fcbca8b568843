//go:build long

package dashboards

import (
	"cmp"
	"maps"
	"math"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/metrics"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	sysmetrics "github.com/redfleet/redfleet/internal/sys/metrics"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

const exporter = "github.com/oliver006/redis_exporter"

func goForExporter(t *testing.T, args ...string) string {
	t.Helper()
	return fleettest.Output(t, "env",
		append([]string{"GOWORK=off", "CGO_ENABLED=0", "go", "-C", root + "/.ci/modules/exporter"}, args...)...)
}

// exporterModule returns the exporter's source directory.
func exporterModule(t *testing.T) string { return goForExporter(t, "list", "-f", "{{.Dir}}", exporter) }

// The differences listed in docs/reference/metrics.md.
const (
	onlyTheirs = `^redis_(exporter_(build_info|scrape|last_scrape_connect)|target_scrape_|last_key_groups_|db_keys_cached|commandlog_|search_|json_|bf_)`
	onlyOurs   = `^redis_(latest_fork_usec|memory_fragmentation_ratio)`
	// Sentinels have no databases, but the exporter reports 16.
	absentOnSentinels = `^redis_db_keys`
)

const (
	// scrapeDependent matches series that depend on the latency of a scrape's own commands.
	scrapeDependent = `^redis_(commands_latencies|latency_percentiles)_usec`
	// fluctuating matches values that fluctuate, like a sentinel's hz, or that scraping changes.
	fluctuating = `^redis_(exporter_|hz|instantaneous_|client_recent_|io_threads_active|allocator_(frag|rss|muzzy)|mem_clients|mem_fragmentation_bytes|` +
		`sentinel_master_last_ok|master_last_io|connected_slave_lag|db_avg_ttl|memory_used_dataset)`
	// Memory in use is roughly the same; the exporter's own connection and its clock make two values differ by one.
	roughly = `^redis_(mem_|memory_used|allocator_)`
	byOne   = `^redis_(connected_clients|start_time)`
)

// TestSameAsTheExporterLong checks that redfleet and redis_exporter produce the same series and
// types, and that the exporter's values fall between those of two surrounding redfleet scrapes.
func TestSameAsTheExporterLong(t *testing.T) {
	program := filepath.Join(t.TempDir(), "redis_exporter")
	goForExporter(t, "build", "-trimpath", "-buildvcs=false", "-o", program, exporter)
	master := proxytest.Start(t, "appendonly yes", "maxmemory 100mb", "latency-monitor-threshold 10", "slowlog-log-slower-than 30000")
	instances := map[string]proxytest.Server{"master": master, "replica": proxytest.Start(t).Follow(t, master), "sentinel": proxytest.Sentinel(t, master)}
	if !strings.HasPrefix(master.Info("redis_version"), "6.") { // redfleet does not support clusters on Redis 6
		instances["cluster"] = proxytest.Cluster(t, 1)[0]
	}
	instances["sentinel"].Do("SENTINEL", "SET", "main", "auth-pass", proxytest.Password)
	instances["sentinel"].Do("SENTINEL", "RESET", "main")
	waittest.For(t, redistest.Timeout, "the sentinel knows the replica", func() bool { return strings.Contains(instances["sentinel"].Info("master0"), "slaves=1") })
	master.Do("SET", "key", "value", "EX", 1000)
	master.Do("GET", "key")
	master.Do("EVAL", "for i = 1, 3e7 do end return 1", 0) // for the slow log and the latency monitor
	for _, name := range slices.Sorted(maps.Keys(instances)) {
		t.Run(name, func(t *testing.T) { compare(t, program, instances[name], name == "sentinel") })
	}
}

func compare(t *testing.T, program string, s proxytest.Server, sentinel bool) {
	password, err := secret.NewPassword(proxytest.Password)
	errtest.Must(t, err)
	var e metrics.Exporter
	e.Set([]metrics.Target{{Addr: s.Addr, Password: password}})
	defer e.Set(nil)
	ours, theirs := httptest.NewServer(sysmetrics.Handler(e.Collect)), consultest.FreeAddr(t)
	defer ours.Close()
	fleettest.StartProcess(t, exec.Command("env", "REDIS_PASSWORD="+proxytest.Password, program, "-redis.addr", s.Addr.String(), "-web.listen-address", theirs))
	theirs = "http://" + theirs + "/metrics"
	waittest.For(t, redistest.Timeout, "the exporter answers", func() bool { _, err := fleettest.Get(theirs); return err == nil })
	scrape(t, ours.URL) // so that the server has run the commands of both
	before, want, after := scrape(t, ours.URL), scrape(t, theirs), scrape(t, ours.URL)
	same := 0
	for series, v := range want {
		_, has := after[series]
		low, high := min(before[series], after[series]), max(before[series], after[series])
		if is(roughly, series) {
			low, high = low-math.Abs(low)/2, high+math.Abs(high)/2
		} else if is(byOne, series) {
			low, high = low-1, high+1
		}
		switch {
		case is(onlyTheirs, series), sentinel && is(absentOnSentinels, series):
		case !has:
			t.Errorf("we lack %s", series)
		case !is(fluctuating, series) && (v < low || v > high):
			t.Errorf("%s is %v there, and here %v before and %v after", series, v, before[series], after[series])
		default:
			same++
		}
	}
	for series := range before {
		if _, has := want[series]; !has && !is(onlyOurs, series) {
			t.Errorf("the exporter lacks %s", series)
		}
	}
	t.Logf("exporter version=%s of=%s same=%d", cmp.Or(s.Info("valkey_version"), s.Info("redis_version")), filepath.Base(t.Name()), same)
	if same < 50 {
		t.Error("too few were compared")
	}
}

func is(pattern, series string) bool { return regexp.MustCompile(pattern).MatchString(series) }

// scrape returns the redis_* values, keyed by name, shared labels and type.
func scrape(t *testing.T, url string) map[string]float64 {
	t.Helper()
	text, err := fleettest.Get(url)
	errtest.Must(t, err)
	sample, label := regexp.MustCompile(`^(redis_\w+)(\{.*\})? (\S+)\n`), regexp.MustCompile(`(\w+)="([^"]+)"`)
	all, kind := map[string]float64{}, ""
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "# TYPE") {
			kind = strings.Fields(line)[3]
		}
		m := sample.FindStringSubmatch(line)
		if m == nil || is(scrapeDependent, line) && !is(`cmd="[gs]et"`, line) {
			continue
		}
		series := m[1]
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			if l[1] != "instance" && (l[1] != "redis_mode" || !strings.Contains(line, "valkey_version")) {
				series += " " + l[0]
			}
		}
		if all[series+" "+kind], err = strconv.ParseFloat(m[3], 64); err != nil {
			t.Fatal(err)
		}
	}
	return all
}
