//go:build long

package zones

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// readCommand returns a different command for each zone, so that a server's statistics show where its reads came from.
func readCommand(zone int) string { return []string{"hlen", "llen", "scard"}[zone-1] }

// readers runs a reader in each zone, and counts where the reads go in each period of the test.
type readers struct {
	rig
	servers map[int]*goredis.Client
	clients *writetest.Writer
	// counting keeps reads out while the counters are read, so that they all cover the same reads.
	counting sync.RWMutex
	sent     [zoneCount + 1]float64

	// down is the zone whose server is down in this period, or 0.
	down int
	// last has the previous value of each counter.
	last map[string]float64
	// total is the number of reads that count. The local ones are part of it, but the remote ones also include those
	// of a zone that is down.
	total                float64
	atServers, inMetrics struct{ local, remote float64 }
}

func startReaders(r rig) *readers {
	rs := &readers{rig: r, servers: map[int]*goredis.Client{}, last: map[string]float64{}}
	var clients []writetest.Func
	for zone := 1; zone <= zoneCount; zone++ {
		rs.servers[zone] = r.connect(r.Host(zone), 6379)
		c := r.connect(r.proxyHost(zone), 8379)
		waittest.NoError(r.t, waittest.Limit, func() error { return c.Ping(r.t.Context()).Err() })
		clients = append(clients, func(ctx context.Context, _ *writetest.Write) error {
			rs.counting.RLock()
			defer rs.counting.RUnlock()
			rs.sent[zone]++
			return c.Do(context.WithoutCancel(ctx), readCommand(zone), "key").Err()
		})
	}
	rs.endPeriod() // the metric also counts the commands that set up a connection
	rs.inMetrics = rs.atServers
	rs.clients = writetest.Start(r.t, "", 5*time.Millisecond, clients...)
	return rs
}

// beginOutage starts a period in which the server of a zone is killed and restarted.
func (rs *readers) beginOutage(zone int) {
	rs.endPeriod()
	rs.down = zone
	for from := 1; from <= zoneCount; from++ {
		delete(rs.last, serverCounter(zone, from))
	}
}

func serverCounter(server, from int) string { return fmt.Sprint(from, " to ", server) }

// endPeriod adds the reads since the last call to the sums.
func (rs *readers) endPeriod() {
	rs.counting.Lock()
	defer rs.counting.Unlock()
	for zone := 1; zone <= zoneCount; zone++ {
		var local, remote float64
		for at, server := range rs.servers {
			stats, err := server.Info(rs.t.Context(), "commandstats").Result()
			errtest.Must(rs.t, err)
			n := rs.increase(serverCounter(at, zone), stats, "cmdstat_"+readCommand(zone)+":calls=")
			if at == zone {
				local += n
			} else {
				remote += n
			}
		}
		metrics, err := fleettest.Get("http://" + rs.proxyHost(zone) + ":6481/metrics")
		errtest.Must(rs.t, err)
		metric := func(place string) float64 {
			return rs.increase(fmt.Sprint(place, zone), metrics, `redfleet_proxy_reads_total\{.*"`+place+`".*\} `)
		}
		localMetric, remoteMetric := metric("local"), metric("remote")
		rs.t.Logf("zone %d (down: %t): %.0f reads; local and remote at the servers: %.0f, %.0f; metric: %.0f, %.0f",
			zone, zone == rs.down, rs.sent[zone], local, remote, localMetric, remoteMetric)
		rs.atServers.remote += remote
		rs.inMetrics.remote += remoteMetric
		if zone != rs.down {
			rs.total += rs.sent[zone]
			rs.atServers.local += local
			rs.inMetrics.local += localMetric
		}
		rs.sent[zone] = 0
	}
	rs.down = 0
}

// increase returns how much the number after the pattern has grown since the last call for this counter.
func (rs *readers) increase(counter, text, pattern string) float64 {
	var now float64
	if match := regexp.MustCompile(pattern + `([\d.e+]+)`).FindStringSubmatch(text); match != nil {
		now, _ = strconv.ParseFloat(match[1], 64)
	}
	before := rs.last[counter]
	rs.last[counter] = now
	return now - before
}

// finish stops the readers, checks the metric, and returns the share of local reads and the reads that failed.
func (rs *readers) finish() (local float64, failed writetest.Writes) {
	failed = rs.clients.Stop().Failed
	rs.endPeriod()
	agree := func(a, b float64) bool { return a > 0 && math.Abs(a-b) <= a/100 }
	if !agree(rs.atServers.local, rs.inMetrics.local) || !agree(rs.atServers.remote, rs.inMetrics.remote) {
		rs.t.Errorf("the servers counted %+v, but the proxies %+v", rs.atServers, rs.inMetrics)
	}
	return rs.atServers.local / rs.total, failed
}
