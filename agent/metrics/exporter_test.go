package metrics

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/metrics"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

func target(t *testing.T, s proxytest.Server, password string) Target {
	t.Helper()
	p, err := secret.NewPassword(password)
	errtest.Must(t, err)
	return Target{Group: "main", Kind: fleet.KindRedis, Addr: s.Addr, Password: p}
}

func exporterOf(t *testing.T, servers ...proxytest.Server) *Exporter {
	e := &Exporter{}
	var targets []Target
	for _, s := range servers {
		targets = append(targets, target(t, s, proxytest.Password))
	}
	e.Set(targets)
	t.Cleanup(func() { e.Set(nil) })
	return e
}

// page is the body of a scrape response.
type page string

func scrape(t *testing.T, e *Exporter) page {
	w := httptest.NewRecorder()
	metrics.Handler(e.Collect).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	return page(w.Body.String())
}

// want checks that a series of s, such as `redis_db_keys db="db0"`, matches the regular expression
// value.
func (p page) want(t *testing.T, s proxytest.Server, series, value string) {
	t.Helper()
	name, labels, _ := strings.Cut(series, " ")
lines:
	for line := range strings.Lines(string(p)) {
		for _, part := range append(strings.Fields(labels), fmt.Sprintf("instance=%q", s.Addr)) {
			if !strings.HasPrefix(line, name+"{") || !strings.Contains(line, part) {
				continue lines
			}
		}
		if !regexp.MustCompile(`} (` + value + `)\n`).MatchString(line) {
			t.Errorf("%swant %s", line, value)
		}
		return
	}
	t.Errorf("%s has no %s", s.Addr, series)
}

const anything = ".+"

//suite:engines
func TestMetricsOfAGroup(t *testing.T) {
	t.Parallel()
	master := proxytest.Start(t, "maxmemory 900000000", "maxclients 77", "slowlog-log-slower-than 0")
	replica := proxytest.Start(t).Follow(t, master)
	sentinel := proxytest.Sentinel(t, master)
	sentinel.Do("SENTINEL", "SET", "main", "auth-pass", proxytest.Password)
	sentinel.Do("SENTINEL", "RESET", "main") // forces an immediate refresh
	waittest.For(t, waittest.Limit, "the sentinel knows the replica", func() bool { return strings.Contains(sentinel.Info("master0"), "slaves=1") })
	master.Do("SET", "private-key", "private-value", "EX", 1000)
	master.Do("GET", "private-key")
	if err := master.Client.Eval(t.Context(), `return redis.error_reply("private-error here")`, nil).Err(); err == nil {
		t.Fatal("the script did not fail")
	}
	e, errors := exporterOf(t, master, replica, sentinel), master.Info("total_error_replies")
	p := scrape(t, e)
	for series, value := range map[string]string{
		"redis_up": "1", `redis_instance_info role="master" redis_mode="standalone"`: "1", "redis_uptime_in_seconds": anything,
		"redis_connected_clients": anything, "redis_blocked_clients": "0", "redis_max_clients": "77", "redis_config_maxclients": "77",
		"redis_memory_used_bytes": anything, "redis_memory_max_bytes": `9e\+08`, "redis_evicted_keys_total": "0", "redis_rejected_connections_total": "0",
		"redis_connected_slaves": "1", "redis_master_repl_offset": anything, "redis_replica_resyncs_full": "1", "redis_replica_partial_resync_denied": anything,
		`redis_connected_slave_lag_seconds slave_state="online"`: anything, `redis_connected_slave_offset_bytes slave_ip="127.0.0.1"`: anything,
		`redis_commands_total cmd="set"`: "1", `redis_commands_duration_seconds_total cmd="set"`: anything,
		"redis_keyspace_hits_total": "1", "redis_keyspace_misses_total": "0", `redis_db_keys_expiring db="db0"`: "1", `redis_db_keys db="db15"`: "0",
		"redis_rdb_last_bgsave_status": "1", "redis_aof_last_write_status": "1", "redis_latest_fork_usec": anything, "redis_latest_fork_seconds": anything,
		"redis_slowlog_length": "[1-9].*", `redis_errors_total err="other"`: "1",
	} {
		p.want(t, master, series, value)
	}
	p.want(t, replica, fmt.Sprintf(`redis_master_link_up master_host="127.0.0.1" master_port="%d"`, master.Addr.Port), "1")
	p.want(t, replica, "redis_slave_repl_offset", anything)
	for series, value := range map[string]string{
		"masters": "1", "tilt": "0", `master_status master_name="main"`: "1", "master_ok_slaves": "1", "master_ok_sentinels": "1",
		"master_ckquorum_status": "0", "master_config_epoch": "0", "master_setting_ckquorum": "9",
	} {
		p.want(t, sentinel, "redis_sentinel_"+series, value)
	}
	if strings.Contains(string(p), "private") || strings.Contains(string(p), proxytest.Password) {
		t.Errorf("a key, a value or the password is in the metrics:\n%s", p)
	}
	if now := master.Info("total_error_replies"); now != errors {
		t.Errorf("the scrape brought the server's errors from %s to %s", errors, now)
	}
}

//suite:engines
func TestClusterMetrics(t *testing.T) {
	t.Parallel()
	s := proxytest.Cluster(t, 1)[0]
	e, of := exporterOf(t), target(t, s, proxytest.Password)
	of.Shard = "2"
	e.Set([]Target{of})
	p := scrape(t, e)
	p.want(t, s, `redis_cluster_state shard="2"`, "1")
	p.want(t, s, "redis_cluster_slots_ok", "16384")
	p.want(t, s, "redis_cluster_messages_sent_total", anything)
}

// silentDialer connects to servers that never respond.
type silentDialer struct{}

func (silentDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	c, _ := net.Pipe()
	return c, nil
}

// TestScrapeTimeout checks that unresponsive servers share one timeout and do not block Set.
func TestScrapeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := exporterOf(t)
		for port := range 3 {
			e.targets = append(e.targets, Target{Addr: fleet.Addr{Host: "n1", Port: 1 + port}, Network: redis.Network{Dialer: silentDialer{}}})
		}
		began, done := time.Now(), make(chan page)
		go func() { done <- scrape(t, e) }()
		if synctest.Wait(); e.mu.TryLock() {
			e.mu.Unlock()
		} else {
			t.Error("the scrape holds the lock while it waits")
		}
		if <-done; time.Since(began) != scrapeTimeout {
			t.Errorf("the scrape took %s, want %s", time.Since(began), scrapeTimeout)
		}
	})
}

func TestServersThatHang(t *testing.T) {
	t.Parallel()
	servers := []proxytest.Server{proxytest.Start(t), proxytest.Start(t), proxytest.Start(t), proxytest.Start(t)}
	e := exporterOf(t, servers...)
	signal := func(sig syscall.Signal, pids []int) {
		for _, pid := range pids {
			errtest.Must(t, syscall.Kill(pid, sig))
		}
	}
	var pids []int
	for _, s := range servers[:3] {
		pid, err := strconv.Atoi(s.Info("process_id"))
		errtest.Must(t, err)
		pids = append(pids, pid)
	}
	scrape(t, e)
	signal(syscall.SIGSTOP, pids)
	p := scrape(t, e)
	p.want(t, servers[0], "redis_up", "0")
	p.want(t, servers[3], "redis_up", "1")
	signal(syscall.SIGCONT, pids)
	scrape(t, e).want(t, servers[0], "redis_up", "1")
}

//suite:engines
func TestConnections(t *testing.T) {
	t.Parallel()
	s := proxytest.Start(t)
	e := exporterOf(t, s)
	clients := func(n string) {
		t.Helper()
		waittest.For(t, waittest.Limit, "the server has "+n+" clients", func() bool { return s.Info("connected_clients") == n })
	}
	clients("1") // only the test's connection before a scrape
	scrape(t, e)

	s.Do("CONFIG", "SET", "maxclients", 2)
	scrape(t, e).want(t, s, "redis_connected_clients", "2") // works at maxclients

	s.Do("CLIENT", "KILL", "TYPE", "normal") // as at a failover
	scrape(t, e).want(t, s, "redis_up", "1")

	const next = "the-next-password-of-the-group"
	e.Set([]Target{target(t, s, next)})
	clients("1")
	scrape(t, e).want(t, s, `redis_exporter_last_scrape_error refused"`, "1")
	s.Do("CONFIG", "SET", "maxclients", 10)
	s.Do("ACL", "SETUSER", "default", ">"+next)
	scrape(t, e).want(t, s, "redis_up", "1")

	e.Set(nil)
	clients("1")
	if p := scrape(t, e); p != "" {
		t.Errorf("without instances there is:\n%s", p)
	}
}
