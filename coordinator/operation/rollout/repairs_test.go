package rollout_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// fill makes the master report full memory whenever full returns true, and then applies edit to every server.
func (f *fixture) fill(full func() bool, edit func(*fleet.RedisReport)) {
	f.edit = func(_ string, r *fleet.InstanceReport) {
		if r.Redis.Role == fleet.RoleMaster && full() {
			r.Redis.Full = &fleet.FullMemory{Limit: 1 << 30, Policy: "noeviction"}
		}
		edit(r.Redis)
	}
	f.pass()
}

func TestFullGroupIsRestarted(t *testing.T) {
	f := newFixture(t)
	f.forced = []string{"writable"}
	f.fill(func() bool { return true }, func(r *fleet.RedisReport) {
		if r.Full != nil && r.Measurements != nil && len(f.starts) > 0 {
			r.Measurements.Errors = 90
		}
	})
	f.phase(f.ask(threads("2"), nil), fleet.OperationDone)
	f.started("main n2", "main n3", "main n1")
}

func TestRolloutThatFillsAGroupHalts(t *testing.T) {
	f := newFixture(t)
	f.fill(func() bool { return f.Master != "n1" }, func(*fleet.RedisReport) {})
	f.halts(f.ask(threads("2"), nil), "check writable is failing")
	f.started("main n2", "main n3")
}

func TestFullMemoryHidesNoOtherFault(t *testing.T) {
	for name, edit := range map[string]func(*fleet.RedisReport){
		"silent replicas": func(r *fleet.RedisReport) { r.MinReplicas, r.GoodReplicas = 1, 0 },
		"a full disk":     func(r *fleet.RedisReport) { r.AOFError = true },
		"a barred master": func(r *fleet.RedisReport) { r.Barred = "reads" },
		"no links":        func(r *fleet.RedisReport) { r.Link = "down" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.fill(func() bool { return true }, edit)
			f.halts(f.ask(threads("2"), nil), "is failing")
			f.started()
		})
	}
}

// The rollout restarts nothing while the check fails, but the servers get the directive that can repair it.
func TestRepairsGoFirst(t *testing.T) {
	for directive, fault := range map[string]func(*fleet.RedisReport){
		"maxclients":                  func(r *fleet.RedisReport) { r.NoClients = true },
		"stop-writes-on-bgsave-error": func(r *fleet.RedisReport) { r.SaveError = true },
		"client-output-buffer-limit":  func(r *fleet.RedisReport) { r.Link = "down" },
	} {
		t.Run(directive, func(t *testing.T) {
			f := newFixture(t)
			f.fill(func() bool { return false }, fault)
			id := f.ask(fleet.Directives{directive: {"new"}, "io-threads": {"2"}, "maxmemory": {"1mb"}}, nil)
			f.wait(10 * time.Second)
			f.started()
			f.OnEachGoal(func(g *fleet.InstanceGoal) {
				onlyRepair := g.Config.Value(directive) == "new" && g.Config.Value("io-threads") == "" &&
					g.Config.Value("maxmemory") != "1mb"
				if g.Kind == fleet.KindRedis && (!onlyRepair || g.Settings == 0) {
					t.Errorf("change %d has the directives %v", g.Settings, g.Config)
				}
			})
			f.edit = nil
			f.phase(id, fleet.OperationDone)
			f.started("main n2", "main n3", "main n1")
		})
	}
}

func TestWritableReplicaIsRestarted(t *testing.T) {
	f := newFixture(t)
	f.fill(func() bool { return false }, func(r *fleet.RedisReport) { r.ReadOnly = r.Settings > 0 })
	f.phase(f.ask(threads("2"), nil), fleet.OperationDone)
}

// A replica that is too slow for the in-sync set is restarted first. The members of the set wait for its return.
func TestSlowReplicaGoesFirst(t *testing.T) {
	f := newFixture(t)
	f.W.Spec.Spec.Groups[0].Durability = fleet.Synchronous
	f.ask(nil, nil)
	f.until("all servers have the level", func() bool { return len(f.starts) == 3 })
	f.wait(5 * time.Second)
	f.starts = nil
	f.fill(func() bool { return false }, func(r *fleet.RedisReport) {
		r.InSync = &fleet.InSyncReport{Term: 1, Master: "n2", Members: []string{"n1", "n2"}, Slow: []string{"n3"}}
	})
	f.halts(f.ask(threads("2"), nil), "check in-sync is failing")
	f.started("main n3")
}
