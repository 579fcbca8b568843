//go:build integration

package restart

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
)

// TestChosenMemoryLimit follows a group without maxmemory whose agents start after the apply.
func TestChosenMemoryLimit(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	r := &rig{Rig: fleettest.NewRig(t), t: t}
	spec := func(config string) string {
		return r.WriteSpec("[[group]]\nname = \"main\"\nengine = %q\ndurability = \"fast\"\nnodes = [\"n1\", \"n2\", \"n3\"]\n%sconfig = { %s }",
			enginetest.Installed(t).Name, sentinel, config)
	}
	checkLimit := func(bytes int) {
		t.Helper()
		for _, addr := range r.servers() {
			r.waitInfo(addr, fmt.Sprint("maxmemory:", bytes), "maxmemory_policy:noeviction")
		}
	}
	r.StartCoordinator(1, nil)
	r.Run("apply", spec(""))
	for i, memory := range []int64{256 * mib, 96 * mib, 256 * mib} {
		r.Agents[i+1] = r.StartAgent(i+1, func(o *agent.Options) { o.Outside.Size = agent.Size{Cores: 2, Memory: memory} })
	}
	r.Run("apply", spec(""), "--wait", "--timeout", "3m")
	shard := r.Shards("main")[0]
	r.master, r.replicas = shard.Master, shard.Replicas
	checkLimit(48 * mib)
	if status := r.Run("status", "main"); !strings.Contains(status, "maxmemory: 48 MiB per server, chosen by redfleet") {
		t.Errorf("the status is:\n%s", status)
	}
	r.Run("plan", r.WriteFile("shown.toml", r.Run("spec", "show")), "--detailed-exitcode")
	r.Fails("does not fit on n2", "apply", spec(`maxmemory = "100mb"`), "--yes")
	r.Fails("nothing was changed", "apply", spec(`maxmemory = "32mb"`))

	// A backup of more than the chosen limit.
	r.Run("apply", spec("maxmemory = 0"), "--yes", "--wait")
	checkLimit(0)
	for i := range 100 {
		r.do(r.master, "SETRANGE", fmt.Sprint("large", i), 500<<10, "x")
	}
	store := filepath.Join(r.Dir, "store")
	r.Run("backup", "main", "--to", store)
	r.do(r.master, "FLUSHALL", "SYNC")
	r.Run("apply", spec("hz = 20"), "--yes", "--wait")
	checkLimit(48 * mib)

	r.Run("restore", "main", "--from", store, "--dry-run")
	checkLimit(48 * mib)
	r.Run("restore", "main", "--from", store)
	checkLimit(96 * mib)
	if keys := r.do(r.master, "DBSIZE"); keys != "100" {
		t.Errorf("the restore left %s keys", keys)
	}
	r.Run("plan", spec("hz = 20"), "--detailed-exitcode")
	r.Run("verify", "--wait")
	if _, err := r.try(r.master, "EVAL", `redis.call("SETRANGE", "more", 64e6, "x")`, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := r.try(r.master, "SET", "refused", 1); err == nil || !strings.Contains(err.Error(), "OOM") {
		t.Errorf("a write beyond the limit: %v", err)
	}
}
