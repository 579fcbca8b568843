//go:build long

package alerts

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// fillInterval is the time in which the tests use up another percent of a disk or a group.
const fillInterval = 2 * time.Second

// TestWarningsComeInTimeLong fills a disk and a group slowly, on a fleet without Prometheus.
func TestWarningsComeInTimeLong(t *testing.T) {
	queue, logs := sentinelGroup("queue", 1, 2, 3), sentinelGroup("logs", 4, 2, 3)
	queue.more = `config = { maxmemory = "100mb", maxmemory-policy = "noeviction" }`
	s := prepareSite(t, &fleettest.Nets{}, []*group{queue, logs})
	disk := s.AgentConfig(4).DataDir
	errtest.Must(t, os.MkdirAll(disk, 0o755))
	errtest.Must(t, unix.Mount("tmpfs", disk, "tmpfs", 0, "size=200m"))
	t.Cleanup(func() { errtest.Must(t, unix.Unmount(disk, unix.MNT_DETACH)) })
	s.start(t)

	runConcurrently(t, map[string]func(*testing.T){
		"memory": func(t *testing.T) {
			master := s.connect(t, queue, 1, queue.port)
			add := func(percent int) {
				for range percent {
					master("RPUSH", "jobs", strings.Repeat("x", 1000<<10))
				}
			}
			add(69)
			want := wanted{"RedfleetMemoryHigh", queue.name}
			s.fillUntilWarned(t, want, 21, func() { add(1) })
			s.checkWarning(t, want, "of maxmemory on n")
			master("LTRIM", "jobs", 0, 10)
			s.receiver.awaitAlert(t, want, fleet.CodeAlertEnded)
		},
		"disk": func(t *testing.T) {
			master := s.connect(t, logs, 4, logs.port)
			other, err := os.Create(filepath.Join(disk, "other.log"))
			errtest.Must(t, err)
			defer other.Close()
			add := func(percent int) {
				_, err := other.Write(bytes.Repeat([]byte("x"), percent*2<<20))
				errtest.Must(t, err)
				master("INCR", "lines")
			}
			add(64)
			want := wanted{"RedfleetDiskLow", logs.name}
			s.fillUntilWarned(t, want, 34, func() { add(1) })
			s.checkWarning(t, want, "of free disk space, but needs")
			metrics, err := fleettest.Get("http://" + s.AgentConfig(4).HTTP + "/metrics")
			if !strings.Contains(metrics, "redfleet_disk_free_bytes{") {
				t.Errorf("the free space is not exported (%v)", err)
			}
			s.run(t, "restart logs --soak 1s --yes --wait")
			errtest.Must(t, other.Truncate(0))
			s.receiver.awaitAlert(t, want, fleet.CodeAlertEnded)
		},
	})
	waittest.For(t, waittest.Limit, "no alert is left", func() bool { return s.lists(t, "no alert of fleet") })
	if all := s.receiver.received(func(fleet.Event) bool { return true }); len(all) != 5 {
		t.Errorf("got %d messages, want two for each alert and the summary of the restart", len(all))
	}
}

// fillUntilWarned calls add, which fails the test at a refused write, until the receiver has the alert.
func (s *site) fillUntilWarned(t *testing.T, want wanted, steps int, add func()) {
	t.Helper()
	for ; len(s.receiver.received(isAlert(want, fleet.CodeAlertStarted))) == 0; time.Sleep(fillInterval) {
		if steps--; steps < 0 {
			t.Fatalf("%s did not arrive in time", want.name)
		}
		add()
	}
	t.Logf("alerts warning=%s percent_left=%d", want.name, steps)
}

// lists reports whether the output of `redfleet alerts` has the text.
func (s *site) lists(t *testing.T, text string) bool {
	return strings.Contains(s.shell(t.Context(), s.commandLine("alerts")).Must(t), text)
}

// checkWarning checks that the commands show an alert with its figures, and that verify passes nonetheless.
func (s *site) checkWarning(t *testing.T, want wanted, figures string) {
	t.Helper()
	waittest.For(t, waittest.Limit, "redfleet alerts lists "+want.name, func() bool { return s.lists(t, want.name) })
	status := s.shell(t.Context(), s.commandLine("status", want.group)).Must(t)
	t.Log(status)
	for _, text := range []string{"warning  " + want.name + "  since 20", "first step: ", figures} {
		if !strings.Contains(strings.ReplaceAll(status, "\n  ", " "), text) {
			t.Errorf("the status lacks %q", text)
		}
	}
	s.shell(t.Context(), s.commandLine("verify", want.group, "--wait --timeout 20s")).Must(t)
}

// TestBusyFleetRaisesNoAlertLong checks what the warnings cost a healthy fleet, whose cache is full and whose queue grows and shrinks.
func TestBusyFleetRaisesNoAlertLong(t *testing.T) {
	cache, queue, slots := sentinelGroup("cache", 1, 2, 3), sentinelGroup("queue", 2, 3, 1), clusterGroup("slots", 1, 2, 3)
	cache.more = `config = { maxmemory = "32mb", maxmemory-policy = "allkeys-lru" }`
	queue.more = `config = { maxmemory = "200mb", maxmemory-policy = "noeviction" }`
	s := prepareSite(t, &fleettest.Nets{}, []*group{cache, queue, slots})
	s.start(t)
	value := strings.Repeat("x", 100<<10)
	runConcurrently(t, map[string]func(*testing.T){
		"cache": func(t *testing.T) {
			master := s.connect(t, cache, 1, cache.port)
			for i := range 4000 {
				master("SET", fmt.Sprint("page:", i), value)
				time.Sleep(10 * time.Millisecond)
			}
			if status := s.shell(t.Context(), s.commandLine("status cache")).Must(t); !strings.Contains(status, "evicting keys") {
				t.Errorf("the status does not say that the cache is evicting:\n%s", status)
			}
			master("FLUSHALL")
		},
		"queue": func(t *testing.T) {
			master := s.connect(t, queue, 2, queue.port)
			for round := range 3 {
				for range 1300 { // a bulk load to about 70%, which also causes rewrites
					master("RPUSH", "jobs", value)
				}
				if round == 1 {
					s.shell(t.Context(), s.commandLine("backup queue --to", t.TempDir())).Must(t)
				}
				time.Sleep(15 * time.Second)
				master("LTRIM", "jobs", 0, 0)
			}
		},
		"switchovers": func(t *testing.T) { s.run(t, "failover slots --shard 1 --yes") },
	})
	s.run(t, "failover queue --yes")
	time.Sleep(alertTimeout)
	if summaries := s.receiver.checkOnlySummaries(t); summaries != 2 || !s.lists(t, "no alert of fleet") {
		t.Errorf("got %d messages for two switchovers, or an alert is firing", summaries)
	}
}
