package sentinel

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestAMasterThatIsBehindItsSync covers a master that was promoted right after a full sync and
// crashed with an incomplete AOF. The previous master is now its replica and has more data.
func TestAMasterThatIsBehindItsSync(t *testing.T) {
	me, other := addr("n1"), addr("n2")
	for name, c := range map[string]struct {
		edit func(*fence.Case, *fence.ServerView)
		rule string
	}{
		"it would wipe that":          {func(*fence.Case, *fence.ServerView) {}, "maybe-newer-data"},
		"also while that one loads":   {func(_ *fence.Case, s *fence.ServerView) { s.Keys, s.Loading = 0, true }, "maybe-newer-data"},
		"also with a single key":      {func(_ *fence.Case, s *fence.ServerView) { s.Keys = 1 }, "maybe-newer-data"},
		"that one can be promoted":    {func(c *fence.Case, _ *fence.ServerView) { c.Sentinels = names(me, 3, canPromote(other)) }, "await-failover"},
		"it was stopped":              {func(_ *fence.Case, s *fence.ServerView) { s.Answered = false }, "no-replica"},
		"it is empty":                 {func(_ *fence.Case, s *fence.ServerView) { s.Keys = 0 }, "no-replica"},
		"it is no replica":            {func(_ *fence.Case, s *fence.ServerView) { s.Role = fleet.RoleMaster }, "no-replica"},
		"its data came by a link":     {func(_ *fence.Case, s *fence.ServerView) { s.LinkDownFor = 0 }, "no-replica"},
		"it is older in that history": {func(_ *fence.Case, s *fence.ServerView) { s.ReplID, s.Offset = "L1", 5 }, "no-replica"},
		"its own files are whole":     {func(c *fence.Case, _ *fence.ServerView) { c.Self.Behind = false }, "no-replica"},
		"the power was lost":          {func(c *fence.Case, _ *fence.ServerView) { c.Self.Rebooted = true }, "no-replica"},
		"promoted while forming":      {func(c *fence.Case, _ *fence.ServerView) { c.Seed = &fleet.Seed{Master: other} }, "maybe-newer-data"},
		"a fresh group forms":         {func(c *fence.Case, _ *fence.ServerView) { c.Seed = &fleet.Seed{Master: me, Fresh: true} }, "maybe-newer-data"},
		"the group forms":             {func(c *fence.Case, _ *fence.ServerView) { c.Seed = &fleet.Seed{Master: me} }, "no-replica"},
	} {
		in := fence.Case{DownAfter: 5 * time.Second, DownFor: time.Minute, Sentinels: names(me, 3, nil),
			Self:    fence.Self{Addr: me, HasData: true, HadData: true, Ran: true, ReplID: "L2", Lineage: "L1", Offset: 6, Volatile: true, Behind: true},
			Servers: []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Master: me, Keys: 20, ReplID: "L9", LinkDownFor: -1}}}
		c.edit(&in, &in.Servers[0])
		d := Topology{}.Return(in)
		if d.Rule != c.rule || d.Start != (c.rule == "no-replica") || !d.Start && !strings.Contains(d.Reason, other.String()) {
			t.Errorf("%s: %+v, want the rule %s", name, d, c.rule)
		}
	}
}

// TestMasterReturnsAfterIneligibleReplicas checks that the master does not wait for a failover that cannot happen.
func TestMasterReturnsAfterIneligibleReplicas(t *testing.T) {
	me, other := addr("n1"), addr("n2")
	for name, edit := range map[string]func(*fence.Case){
		"":                                    func(*fence.Case) {},
		"a sentinel is about to mark it down": func(c *fence.Case) { c.Sentinels[0].Uptime = 4 * time.Second },
		"a sentinel is waiting for a quorum":  func(c *fence.Case) { c.Sentinels[1].Flags = "master,s_down" },
		"a sentinel is in TILT":               func(c *fence.Case) { c.Sentinels[1].Tilt = true },
		"a sentinel is not responding":        func(c *fence.Case) { c.Sentinels[1] = fence.SentinelView{} },
		"a sentinel has an old priority":      func(c *fence.Case) { c.Sentinels[1].Knows[other] = fence.Known{Priority: 100} },
		"the priority was just raised":        func(c *fence.Case) { c.Servers[0].Priority = 100 },
		"the replica has had a link":          func(c *fence.Case) { c.Servers[0].LinkDownFor = time.Second },
	} {
		c := fence.Case{DownAfter: 5 * time.Second, Self: fence.Self{Addr: me, HasData: true, HadData: true, ReplID: "L1"},
			Servers: []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Master: me, Keys: 1, LinkDownFor: -1}},
			Sentinels: names(me, 3, func(v *fence.SentinelView) {
				v.Flags, v.Knows = "master,s_down,o_down", map[fleet.Addr]fence.Known{other: {}}
			})}
		c.Sentinels[0].Flags, c.Sentinels[0].Uptime = "master", 0
		edit(&c)
		want := "await-verdict"
		if name == "" {
			want = "no-replica"
		}
		if d := (Topology{}).Return(c); d.Rule != want {
			t.Errorf("%q: got %+v, want the rule %s", name, d, want)
		}
	}
}
