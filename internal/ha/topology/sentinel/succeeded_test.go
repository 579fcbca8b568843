package sentinel

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestSucceededUnannounced checks that the old master stays down after an unannounced promotion,
// although the sentinels still name it. A master with an unrelated history does not block it
// (hazard S14).
func TestSucceededUnannounced(t *testing.T) {
	me, other := addr("n1"), addr("n2")
	for name, tc := range map[string]struct {
		self   fence.Self
		server fence.ServerView
		rule   string
	}{
		"promoted out of its history":        {fence.Self{ReplID: "L1"}, fence.ServerView{Answered: true, Role: fleet.RoleMaster, ReplID: "L2", ReplID2: "L1"}, "await-failover"},
		"of another history":                 {fence.Self{ReplID: "L1"}, fence.ServerView{Answered: true, Role: fleet.RoleMaster, ReplID: "L2", ReplID2: "L0"}, "no-replica"},
		"one that this node succeeded":       {fence.Self{ReplID: "L1", Lineages: []string{"L0", "L1"}}, fence.ServerView{Answered: true, Role: fleet.RoleMaster, ReplID: "L0"}, "no-replica"},
		"it does not answer":                 {fence.Self{ReplID: "L1"}, fence.ServerView{Role: fleet.RoleMaster, ReplID2: "L1"}, "no-replica"},
		"a replica again":                    {fence.Self{ReplID: "L1"}, fence.ServerView{Answered: true, Role: fleet.RoleReplica, ReplID2: "L1"}, "no-replica"},
		"nothing is known of either history": {fence.Self{}, fence.ServerView{Answered: true, Role: fleet.RoleMaster}, "no-replica"},
	} {
		t.Run(name, func(t *testing.T) {
			tc.self.Addr, tc.self.HasData, tc.self.HadData = me, true, true
			tc.server.Addr, tc.server.Keys = other, 5
			d := fence.Return(Topology{}, fence.Case{
				DownAfter: 5 * time.Second, DownFor: time.Minute, Self: tc.self, Servers: []fence.ServerView{tc.server},
				Sentinels: names(me, 3, func(v *fence.SentinelView) { v.Uptime, v.Silence = time.Hour, time.Minute }),
			})
			if d.Rule != tc.rule || d.Start != (tc.rule == "no-replica") {
				t.Errorf("%s: %s, want %s", d.Rule, d.Reason, tc.rule)
			}
		})
	}
}
