package assess_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// TestRefusedWrites checks that a master that rejects writes fails the writable check, and that the
// status starts with the cause and the fix.
func TestRefusedWrites(t *testing.T) {
	t.Parallel()
	full := func(m fleet.FullMemory) func(*fleet.RedisReport) {
		return func(r *fleet.RedisReport) { r.Full = &m }
	}
	writable, both := []string{assess.CheckWritable}, []string{assess.CheckWritable, assess.CheckPersistence}
	for _, c := range []struct {
		name    string
		do      func(r *fleet.RedisReport)
		failed  []string
		message string
	}{
		{"full, and nothing is evicted", full(fleet.FullMemory{Limit: 48 << 20, Policy: "noeviction"}), writable,
			"(OOM): its memory is full (maxmemory 48 MiB) and maxmemory-policy is noeviction; raise maxmemory in the spec, or delete keys"},
		{"no key may be evicted", full(fleet.FullMemory{Limit: 48 << 20, Policy: "volatile-lru"}), writable,
			"no keys with an expiry are left for volatile-lru to evict; raise"},
		{"the backlog takes it all", full(fleet.FullMemory{Limit: 48 << 20, Policy: "allkeys-lru", Backlog: 64 << 20}), writable,
			"no keys are left to evict; the replication backlog uses 64 MiB: on each server, run CONFIG SET repl-backlog-size 3145728, then CONFIG REWRITE"},
		{"the append-only file", func(r *fleet.RedisReport) { r.AOFError = true }, both, "(MISCONF): it cannot write its append-only file"},
		{"a snapshot", func(r *fleet.RedisReport) { r.SaveError, r.SaveStops = true, true }, both, "(MISCONF): it cannot write its snapshot"},
		{"a backlog that takes half of it", full(fleet.FullMemory{Limit: 48 << 20, Policy: "noeviction", Backlog: 24 << 20}), writable,
			"is noeviction; raise maxmemory in the spec, or delete keys"},
		{"full before a disk that fails", func(r *fleet.RedisReport) {
			r.Full, r.AOFError = &fleet.FullMemory{Limit: 48 << 20, Policy: "noeviction"}, true
		}, both, "(OOM)"},
		{"the append-only file before a snapshot", func(r *fleet.RedisReport) { r.AOFError, r.SaveError, r.SaveStops = true, true, true }, both,
			"(MISCONF): it cannot write its append-only file"},
		{"a snapshot before too few replicas", func(r *fleet.RedisReport) { r.SaveError, r.SaveStops, r.MinReplicas = true, true, 3 }, both,
			"(MISCONF): it cannot write its snapshot"},
		{"a snapshot that stops no write", func(r *fleet.RedisReport) { r.SaveError = true }, both[1:], ""},
		{"an ACL, before all else", func(r *fleet.RedisReport) { r.Barred, r.Full = "~app:*", &fleet.FullMemory{} }, writable,
			"(NOPERM): its ACL limits clients to ~app:*; to allow writes again, send it ACL SETUSER default allkeys +@all"},
		{"no replica, and no room for clients", func(r *fleet.RedisReport) { r.MinReplicas, r.NoClients = 3, true }, writable, "NOREPLICAS"},
		{"no room for clients", func(r *fleet.RedisReport) { r.NoClients = true }, writable, "from new clients (max number of clients reached): close unneeded connections"},
		{"too few replicas", func(r *fleet.RedisReport) { r.MinReplicas = 3 }, writable, "(NOREPLICAS)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			c.do(at.Redis(state, "n1").Redis)
			a := assess.Group(state, at.Group)
			if diff := cmp.Diff(c.failed, failed(a)); diff != "" {
				t.Errorf("the checks that fail (-want +got):\n%s", diff)
			}
			if a.State != fleet.GroupDegraded {
				t.Errorf("the group is %s", a.State)
			}
			if c.message != "" && (!strings.HasPrefix(a.Reason, "n1 refuses writes ") || !strings.Contains(a.Reason, c.message)) {
				t.Errorf("the reason is %q, want it to say %q", a.Reason, c.message)
			}
		})
	}
}

func TestWhyNoWrites(t *testing.T) {
	t.Parallel()
	replica, master, waiting := at.Healthy(fleet.Sentinel, 3), at.Healthy(fleet.Sentinel, 3), at.Healthy(fleet.Sentinel, 3)
	at.Redis(replica, "n2").Redis.AOFError = true
	at.Redis(master, "n1").Redis.AOFError = true
	at.Synchronous(waiting, "n1", "n2", "n3")
	at.Redis(waiting, "n1").Redis.InSync.Waiting = "n2 is silent"
	cluster := at.HealthyCluster(3, 3, 1)
	at.At(cluster, at.Master(cluster, 2)).Redis.Full = &fleet.FullMemory{Limit: 1 << 20, Policy: "noeviction"}
	for want, state := range map[string]fleet.State{"": replica, "MISCONF": master, "n2 is silent": waiting, "OOM": cluster} {
		if got := assess.WhyNoWrites(state, at.Group); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestSentinelDisconnectedFromAFullMaster checks that a sentinel's "disconnected" flag is a fault, unless the master's
// memory is full, which makes it refuse SUBSCRIBE (hazard S26).
func TestSentinelDisconnectedFromAFullMaster(t *testing.T) {
	t.Parallel()
	for _, full := range []*fleet.FullMemory{nil, {Limit: 48 << 20, Policy: "noeviction"}} {
		state := at.Healthy(fleet.Sentinel, 3)
		at.Redis(state, "n1").Redis.Full = full
		at.SentinelOn(state, "n2").Sentinel.MasterFlags = "master,disconnected"
		if got := failed(assess.Group(state, at.Group)); slices.Contains(got, sentinel.CheckMaster) != (full == nil) {
			t.Errorf("full memory %+v: the checks %v fail", full, got)
		}
	}
}
