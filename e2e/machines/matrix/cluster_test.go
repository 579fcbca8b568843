//go:build e2e

package matrix

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// clusterRow selects the suite's engine or, if additional is set, an engine from .ci/engines.
type clusterRow struct{ engine, version, suite, additional string }

// TestClusters checks creation, failover and growth from three to four shards on each engine,
// comparing a key in every slot after each step. It prints a table of timings.
func TestClusters(t *testing.T) {
	table := []string{"| cluster of | nodes on | apply to verified | kill to failover | kill to spread | 3 → 4 shards |", "|---|---|---|---|---|---|"}
	for _, r := range []clusterRow{
		{"redis", "7.0", "bookworm", ""},
		{"redis", "8.0", "trixie", ""},
		{"redis", "8.8", "trixie", "redis-8.8.0"},
		{"valkey", "8.1", "trixie", ""},
		{"valkey", "9.1", "trixie", "valkey-9.1.0"},
	} {
		t.Run(r.engine+" "+r.version, func(t *testing.T) { table = append(table, r.lifeCycle(t)) })
	}
	fmt.Println(strings.Join(table, "\n"))
}

func (r clusterRow) lifeCycle(t *testing.T) string {
	ctx := machinetest.Context(t, 6*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Nodes: 4, Suite: r.suite, Engine: r.engine})
	f.Install(ctx, t)
	spec := fmt.Sprintf("engine = %q\n", r.engine)
	if r.additional != "" {
		f.PutEngine(ctx, t, r.additional)
		spec = fmt.Sprintf("engine = { name = %q, version = %q }\n", r.engine, r.version)
	}
	f.Join(ctx, t)
	began := time.Now()
	c := f.CreateCluster(ctx, t, spec+"[group.cluster]\nnode_timeout = \"2s\"\n")
	created := time.Since(began)
	c.Fill(ctx, t)

	began = time.Now()
	failover := c.KillMaster(ctx, t, 0)
	c.WaitVerified(ctx, t)
	spread := time.Since(began)
	c.Fill(ctx, t)

	began = time.Now()
	out := c.Redfleet(ctx, t, c.Nodes[0], "cluster", "scale", machinetest.GroupName, "--shards", "4", "--yes", "--wait")
	t.Logf("%s%s", out.Stdout, out.Stderr)
	if out.Code != 0 {
		t.Fatalf("redfleet cluster scale: exit status %d", out.Code)
	}
	shards := c.WaitVerified(ctx, t).Shards
	scaled := time.Since(began)
	if len(shards) != 4 || slices.ContainsFunc(shards, func(s fleet.ShardStatus) bool { return s.Slots.Count() != fleet.SlotCount/4 || len(s.Replicas) != 1 }) {
		t.Fatalf("the shards are %+v, want four with a replica and a quarter of the slots each", shards)
	}
	c.Fill(ctx, t)
	return fmt.Sprintf("| %s %s | %s | %.1f s | %.1f s | %.1f s | %.1f s |", r.engine, r.checkEngine(ctx, t, c), r.suite,
		created.Seconds(), failover.Seconds(), spread.Seconds(), scaled.Seconds())
}

// checkEngine checks that all instances run the row's engine, and returns its version.
func (r clusterRow) checkEngine(ctx context.Context, t *testing.T, c *machinetest.Cluster) (version string) {
	t.Helper()
	for _, i := range slices.Concat(c.Shards...) {
		messages, err := c.Info(ctx, i, "INFO", "server")
		if version = messages[r.engine+"_version"]; !strings.HasPrefix(version, r.version+".") || r.engine == "redis" && messages["valkey_version"] != "" {
			t.Errorf("%s is no %s %s: %v, %v", i, r.engine, r.version, messages, err)
		}
	}
	return version
}
