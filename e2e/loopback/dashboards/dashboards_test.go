//go:build long

package dashboards

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestDashboardsLong checks that static and Consul discovery find each daemon once, and that the
// dashboards have data. REDFLEET_DASHBOARDS lists additional dashboard files.
func TestDashboardsLong(t *testing.T) {
	contrib := filepath.Join(exporterModule(t), "contrib")
	s := newSite(t)
	// Only n1 has a coordinator.
	addresses := []string{`"10.0.0.11:6483", "10.0.0.12:6483", "10.0.0.13:6483"`, fmt.Sprintf("%q", s.at(1, 6483)), "10.0.0.", s.net, "shop", "lab"}
	token := s.consul.TokenFile(t, `service_prefix "" { policy = "read" }
node_prefix "" { policy = "read" }
agent_prefix "" { policy = "read" }`)
	static := startPrometheus(t, "prometheus", "scrape-static.yml", addresses...)
	byConsul := startPrometheus(t, fleettest.Output(t, root+"/.ci/fetch/prometheus"), "scrape.yml",
		append(addresses, "127.0.0.1:8500", s.consul.Addr, "# authorization", "authorization", "/etc/prometheus/consul.token", token)...)
	s.waitDiscovered(static)
	s.waitDiscovered(byConsul)

	for _, group := range []string{"main", "carts"} {
		s.Run("credentials", "rotate", group, "--password-file", s.WriteFile("new-password", password), "--grace", "0", "--yes", "--wait")
	}
	s.load()
	// Wait for a scrape that started after the old password was removed.
	static.await(t, fmt.Sprintf("count(timestamp(redis_up) > %d)", time.Now().Add(interval).Unix()), nil, "12")
	static.await(t, "count(min_over_time(redis_up[10m]) == 1)", nil, "12")
	s.Run("failover", "main", "--yes")

	ours := root + "/packaging/grafana/redfleet.json"
	for _, namespace := range []string{"lab/main", "lab/carts"} {
		waitData(t, static, filepath.Join(contrib, "grafana_prometheus_redis_dashboard.json"), map[string]string{"namespace": namespace})
	}
	waitData(t, byConsul, filepath.Join(contrib, "grafana_prometheus_redis_dashboard.json"), nil)
	waitData(t, static, filepath.Join(contrib, "redis-mixin/dashboards/redis-overview.json"), nil)
	waitData(t, static, ours, nil)
	waitData(t, byConsul, ours, nil)
	for _, file := range strings.Fields(os.Getenv("REDFLEET_DASHBOARDS")) {
		waitData(t, static, file, nil)
	}
}

// waitDiscovered waits until p has every agent, proxy and instance with the right labels.
func (s *site) waitDiscovered(p prometheus) {
	s.t.Helper()
	var daemons, instances []string
	for i := 1; i <= 3; i++ {
		daemons = append(daemons, fmt.Sprintf("redfleet-agent lab n%d %s 1", i, s.at(i, 6480)), fmt.Sprintf("redfleet-proxy lab n%d %s 1", i, s.at(i, 6481)))
		for port, namespace := range map[int]string{6379: "main lab/main", 26379: "main lab/main/sentinels", 6400: "carts lab/carts", 6401: "carts lab/carts"} {
			instances = append(instances, fmt.Sprintf("lab n%d %s %s 1", i, s.at(i, port), namespace))
		}
	}
	p.await(s.t, `up{job!="redfleet-coordinator"}`, []string{"job", "fleet", "node", "instance"}, daemons...)
	p.await(s.t, "redis_up", []string{"fleet", "node", "instance", "group", "namespace"}, instances...)
	p.await(s.t, `count by (group, shard) (redis_cluster_state)`, []string{"group", "shard"}, "carts 1 2", "carts 2 2", "carts 3 2")
	p.await(s.t, "redfleet_agent_consul_up", []string{"node"}, "n1 1", "n2 1", "n3 1")
	p.await(s.t, "count by (group) (redfleet_proxy_astray)", []string{"group"}, "main 3", "carts 3")
}

// waitData waits until every query of a dashboard returns data. Rates need several scrapes.
func waitData(t *testing.T, p prometheus, file string, chosen map[string]string) {
	t.Helper()
	b, queries, empty := readDashboard(t, file), 0, []string(nil)
	waittest.NoError(t, 10*interval, func() error {
		queries, empty = b.open(p, chosen)
		return fleettest.Expect(len(empty) == 0 && queries >= 10, "of %d queries of %s these have no data:\n%s", queries, file, strings.Join(empty, "\n"))
	})
	t.Logf("dashboard file=%s queries=%d empty=%d", filepath.Base(file), queries, len(empty))
}
