package sentinel

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestMastersOfWhichOneSentinelLivedOn covers a power loss on two of three nodes, including the
// master's. The master must wait if a surviving sentinel shows that a replica may have writes that
// the master had not synced to disk (promise data-wins).
func TestMastersOfWhichOneSentinelLivedOn(t *testing.T) {
	me, other := addr("n1"), addr("n3")
	for name, tc := range map[string]struct {
		edit func(old *fence.SentinelView)
		rule string
	}{
		"it heard the master": {func(*fence.SentinelView) {}, "await-verdict"},
		"it does not answer":  {func(v *fence.SentinelView) { v.Answered = false }, "young-sentinels"},
		"it came up before the others, and never heard the master": {func(v *fence.SentinelView) {
			v.Uptime, v.Silence = time.Minute+1500*time.Millisecond, time.Minute
		}, "young-sentinels"},
		"it heard the master for a moment": {func(v *fence.SentinelView) {
			v.Uptime, v.Silence = time.Minute+1501*time.Millisecond, time.Minute
		}, "await-verdict"},
		"it heard the master, which its uptime does not tell": {func(v *fence.SentinelView) {
			v.Heard, v.Uptime, v.Silence = true, 5*time.Second, 3654*time.Millisecond
		}, "await-verdict"},
		"it heard the master, and is as young": {func(v *fence.SentinelView) {
			v.Heard, v.Uptime, v.Silence = true, 2*time.Second, 2*time.Second
		}, "await-verdict"},
		"it is as young":            {func(v *fence.SentinelView) { v.Uptime, v.Silence = 3*time.Second-1, time.Millisecond }, "young-sentinels"},
		"it is not young by a hair": {func(v *fence.SentinelView) { v.Uptime, v.Silence = 3*time.Second, time.Millisecond }, "await-verdict"},
	} {
		t.Run(name, func(t *testing.T) {
			views := names(me, 3, func(v *fence.SentinelView) {
				v.Uptime, v.Silence = 2*time.Second, 2*time.Second
			})
			old := &views[2]
			old.Uptime, old.Silence = time.Hour, 30*time.Second
			tc.edit(old)
			d := fence.Return(Topology{}, fence.Case{
				DownAfter: 5 * time.Second, Sentinels: views,
				Self:    fence.Self{Addr: me, HasData: true, HadData: true, ReplID: "L1", Rebooted: true},
				Servers: []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Keys: 1}},
			})
			if d.Rule != tc.rule || d.Start != (tc.rule == "young-sentinels") {
				t.Errorf("%s: %s, want %s", d.Rule, d.Reason, tc.rule)
			}
		})
	}
}

// TestYoungSentinelsHeardIt checks that a rebooted master waits if recently started sentinels saw
// it alive, because a replica may have survived with more data. After a process crash its disk is
// complete, so only a long-running sentinel makes it wait.
func TestYoungSentinelsHeardIt(t *testing.T) {
	me, other := addr("n1"), addr("n3")
	const young, waits = "young-sentinels", "await-verdict"
	for name, tc := range map[string]struct {
		edit              func(views []fence.SentinelView)
		crashed, rebooted string
	}{
		"all did":                  {func([]fence.SentinelView) {}, young, waits},
		"one never did":            {func(v []fence.SentinelView) { v[2].Heard = false }, young, waits},
		"one that does not answer": {func(v []fence.SentinelView) { v[2] = fence.SentinelView{Node: "c", Heard: true} }, young, waits},
		"one alone did":            {func(v []fence.SentinelView) { v[1].Heard, v[2].Heard = false, false }, young, waits},
		"nobody did":               {func(v []fence.SentinelView) { v[0].Heard, v[1].Heard, v[2].Heard = false, false, false }, young, young},
		"nobody who answers did": {func(v []fence.SentinelView) {
			v[0].Heard, v[1].Heard, v[2] = false, false, fence.SentinelView{Node: "c", Heard: true}
		}, young, young},
		"one has run for long":                        {func(v []fence.SentinelView) { v[2].Uptime = 3 * time.Second }, waits, waits},
		"one has run for longer than it has named it": {func(v []fence.SentinelView) { v[2].Heard, v[2].Uptime, v[2].Silence = false, time.Minute, time.Second }, waits, waits},
	} {
		t.Run(name, func(t *testing.T) {
			for _, rebooted := range []bool{false, true} {
				views := names(me, 3, func(v *fence.SentinelView) {
					v.Heard, v.Uptime, v.Silence = true, 2*time.Second, time.Second
				})
				tc.edit(views)
				d := fence.Return(Topology{}, fence.Case{
					DownAfter: 5 * time.Second, Sentinels: views,
					Self:    fence.Self{Addr: me, HasData: true, HadData: true, ReplID: "L1", Rebooted: rebooted},
					Servers: []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Keys: 1}},
				})
				want := map[bool]string{false: tc.crashed, true: tc.rebooted}[rebooted]
				if d.Rule != want || d.Start != (want == young) {
					t.Errorf("booted since: %v: %s: %s, want %s", rebooted, d.Rule, d.Reason, want)
				}
			}
		})
	}
}

// TestNoReplicaLivedOn checks that a master need not wait if no reachable replica has data.
func TestNoReplicaLivedOn(t *testing.T) {
	me, other := addr("n1"), addr("n3")
	for name, tc := range map[string]struct {
		server fence.ServerView
		rule   string
	}{
		"it answers with data": {fence.ServerView{Answered: true, Role: fleet.RoleReplica, Keys: 1}, "await-verdict"},
		"it loads what it has": {fence.ServerView{Answered: true, Role: fleet.RoleReplica, Loading: true}, "await-verdict"},
		"it is empty":          {fence.ServerView{Answered: true, Role: fleet.RoleReplica}, "young-sentinels"},
		"it does not answer":   {fence.ServerView{Role: fleet.RoleReplica, Keys: 1}, "young-sentinels"},
		"it is no replica":     {fence.ServerView{Answered: true, Role: fleet.RoleMaster, Keys: 1}, "young-sentinels"},
	} {
		t.Run(name, func(t *testing.T) {
			views := names(me, 3, func(v *fence.SentinelView) { v.Uptime, v.Silence = 2*time.Second, 2*time.Second })
			views[2].Uptime, views[2].Silence = time.Hour, 30*time.Second
			tc.server.Addr = other
			d := fence.Return(Topology{}, fence.Case{
				DownAfter: 5 * time.Second, Sentinels: views, Servers: []fence.ServerView{tc.server},
				Self: fence.Self{Addr: me, HasData: true, HadData: true, ReplID: "L1"},
			})
			if d.Rule != tc.rule {
				t.Errorf("%s: %s, want %s", d.Rule, d.Reason, tc.rule)
			}
		})
	}
}
