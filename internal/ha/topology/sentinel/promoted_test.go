package sentinel

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// TestPromotedComesBack checks that a promoted server that exited mid-failover restarts as master,
// because the leading sentinel is waiting for it. All other fence rules still apply.
func TestPromotedComesBack(t *testing.T) {
	me, other := addr("n2"), addr("n3")
	leads := func(v *fence.SentinelView) { v.Flags, v.Awaits = "s_down,master,failover_in_progress", true }
	reaches := func(nodes ...string) func(*fence.Case) {
		return func(c *fence.Case) {
			canPromote(other)(&c.Sentinels[2])
			c.Sentinels[2].Usable, c.Sentinels[2].Reaches = 1+len(nodes), nodes
		}
	}
	for name, tc := range map[string]struct {
		edit func(*fence.Case)
		rule string
	}{
		"the leader waits for it":                       {func(*fence.Case) {}, "no-replica"},
		"the leader would have a replica, and waits":    {func(c *fence.Case) { canPromote(other)(&c.Sentinels[1]) }, "no-replica"},
		"the leader fails over from it":                 {func(c *fence.Case) { c.Sentinels[1].Awaits = false }, "failover-under-way"},
		"the leader is in TILT":                         {func(c *fence.Case) { c.Sentinels[1].Tilt = true }, "failover-under-way"},
		"another one fails over, from it":               {func(c *fence.Case) { c.Sentinels[2].Flags = "o_down,master,failover_in_progress" }, "failover-under-way"},
		"another one can promote a replica":             {func(c *fence.Case) { canPromote(other)(&c.Sentinels[2]) }, "await-failover"},
		"… and could reach one more":                    {reaches("b"), "await-failover"},
		"… and only the one that waits could elect it":  {func(c *fence.Case) { reaches("b")(c); c.Sentinels[0].Answered = false }, "no-replica"},
		"… and reaches another one":                     {reaches("a"), "await-failover"},
		"… and reaches both":                            {reaches("a", "b"), "await-failover"},
		"… and reaches no peer":                         {reaches(), "await-failover"},
		"… and the one that waits does not answer":      {func(c *fence.Case) { reaches("b")(c); c.Sentinels[1].Answered = false }, "await-failover"},
		"another one names a successor, by a new epoch": {func(c *fence.Case) { c.Sentinels[2].Names, c.Sentinels[2].Epoch = other, 9 }, "newer-epoch"},
		"the others have a successor": {func(c *fence.Case) {
			c.Sentinels[0].Names, c.Sentinels[2].Names = other, other
		}, "follow"},
		"it is not down for long": {func(c *fence.Case) { c.DownFor = time.Second }, "await-verdict"},
		"its data is gone":        {func(c *fence.Case) { c.Self.HasData = false }, "no-empty-master"},
	} {
		t.Run(name, func(t *testing.T) {
			c := fence.Case{
				DownAfter: 5 * time.Second, DownFor: time.Minute,
				Self:      fence.Self{Addr: me, HasData: true, HadData: true, Ran: true, ReplID: "L2"},
				Servers:   []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Keys: 5, ReplID: "L2"}},
				Sentinels: names(me, 3, nil),
			}
			leads(&c.Sentinels[1])
			tc.edit(&c)
			if d := fence.Return(Topology{}, c); d.Rule != tc.rule {
				t.Errorf("%s: %s, want %s", d.Rule, d.Reason, tc.rule)
			}
		})
	}
}

// TestPromotedIsHeld covers a promoted server that cannot restart because a replica has more data.
// The reason must suggest restarting the waiting sentinel only if that would help.
func TestPromotedIsHeld(t *testing.T) {
	me, other := addr("n2"), addr("n3")
	const hint = "restart the sentinel on b"
	for name, tc := range map[string]struct {
		edit    func(*fence.Case)
		rule    string
		reports bool
	}{
		"its snapshot is older": {func(*fence.Case) {}, "newer-data", true},
		"its data is gone":      {func(c *fence.Case) { c.Self.HasData = false }, "no-empty-master", true},
		"the replica is loading": {func(c *fence.Case) {
			c.Self.HasData, c.Servers[0].Keys, c.Servers[0].Loading = false, 0, true
		}, "no-empty-master", true},
		"no replica has any data": {func(c *fence.Case) {
			c.Self.HasData, c.Servers[0].Keys = false, 0
			c.Servers = append(c.Servers, fence.ServerView{Addr: addr("n1")})
		}, "no-empty-master", false},
		"none waits for it": {func(c *fence.Case) { c.Sentinels[1].Awaits, c.Sentinels[1].Flags = false, "s_down,master" }, "newer-data", false},
		"the first one leads": {func(c *fence.Case) {
			c.Sentinels[0], c.Sentinels[1] = c.Sentinels[1], c.Sentinels[0]
		}, "newer-data", true},
		"its leader does not answer":      {func(c *fence.Case) { c.Sentinels[1].Answered = false }, "newer-data", false},
		"its leader is in TILT":           {func(c *fence.Case) { c.Sentinels[1].Tilt = true }, "failover-under-way", false},
		"another one fails over, from it": {func(c *fence.Case) { c.Sentinels[2].Flags = "o_down,master,failover_in_progress" }, "failover-under-way", false},
		"its snapshot has all":            {func(c *fence.Case) { c.Self.Lineage, c.Self.Offset = "L2", 9 }, "no-replica", false},
	} {
		t.Run(name, func(t *testing.T) {
			c := fence.Case{
				DownAfter: 5 * time.Second, DownFor: time.Minute,
				Self:      fence.Self{Addr: me, HasData: true, HadData: true, Ran: true, Volatile: true, ReplID: "L2", Lineage: "L1", Offset: 4},
				Servers:   []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Keys: 5, ReplID: "L2", Offset: 9}},
				Sentinels: names(me, 3, nil),
			}
			c.Sentinels[1].Flags, c.Sentinels[1].Awaits = "s_down,master,failover_in_progress", true
			tc.edit(&c)
			if d := fence.Return(Topology{}, c); d.Rule != tc.rule || strings.Contains(d.Reason, hint) != tc.reports {
				t.Errorf("%s: %s; want %s, and the sentinel to restart: %v", d.Rule, d.Reason, tc.rule, tc.reports)
			}
		})
	}
}

// TestChosen checks that a replica that exited after being selected for promotion stays down if it
// may lack data, since Sentinel would still promote it.
func TestChosen(t *testing.T) {
	me, old, other := addr("n2"), addr("n1"), addr("n3")
	for name, tc := range map[string]struct {
		edit func(*fence.Case)
		rule string
	}{
		"its files may lack something":      {func(*fence.Case) {}, "chosen"},
		"its files have all":                {func(c *fence.Case) { c.Self.Volatile = false }, "follow"},
		"its data is gone":                  {func(c *fence.Case) { c.Self.Volatile, c.Self.HasData = false, false }, "chosen"},
		"a power loss took its last writes": {func(c *fence.Case) { c.Self.Volatile, c.Copies = false, copies("n2", -1, 69, 70) }, "chosen"},
		"the other one loads a newer copy":  {func(c *fence.Case) { c.Servers[0].Loading, c.Copies = true, copies("n2", -1, 69, 70) }, "chosen"},
		"its position is the latest":        {func(c *fence.Case) { c.Copies = copies("n2", -1, 70, 70) }, "follow"},
		"another one was chosen":            {func(c *fence.Case) { c.Sentinels[0].Chose = false }, "follow"},
		"no other server is responding":     {func(c *fence.Case) { c.Servers[0].Answered = false }, "follow"},
		"the other one is empty":            {func(c *fence.Case) { c.Servers[0].Keys = 0 }, "follow"},
		"the other one has no more":         {func(c *fence.Case) { c.Self.Offset = 70 }, "follow"},
		"… and this one's data is gone":     {func(c *fence.Case) { c.Self.Offset, c.Self.HasData = 70, false }, "chosen"},
		"the other one is the master":       {func(c *fence.Case) { c.Servers[0].Addr, c.Servers[0].Role = old, fleet.RoleMaster }, "chosen"},
		"no majority answers":               {func(c *fence.Case) { c.Sentinels[1].Answered, c.Sentinels[2].Answered = false, false }, "chosen"},
		"a majority names this one":         {func(c *fence.Case) { c.Sentinels[1].Names, c.Sentinels[2].Names = me, me }, "failover-under-way"},
	} {
		t.Run(name, func(t *testing.T) {
			c := fence.Case{
				DownAfter: 5 * time.Second, DownFor: time.Second,
				Self:      fence.Self{Addr: me, Follows: old, HasData: true, HadData: true, Ran: true, ReplID: "L1", Lineage: "L1", Offset: 69, Volatile: true},
				Servers:   []fence.ServerView{{Addr: other, Answered: true, Role: fleet.RoleReplica, Master: old, Keys: 5, ReplID: "L1", Offset: 70}},
				Sentinels: names(old, 3, nil),
			}
			c.Sentinels[0].Flags, c.Sentinels[0].Chose = "s_down,o_down,master,failover_in_progress", true
			tc.edit(&c)
			if d := fence.Return(Topology{}, c); d.Rule != tc.rule {
				t.Errorf("%s: %s, want %s", d.Rule, d.Reason, tc.rule)
			}
		})
	}
}

func TestReplicaStaysDownWhileASwitchoverChooses(t *testing.T) {
	me, master := addr("n2"), addr("n1")
	state := func(s string, chose bool) func(*fence.Case) {
		return func(c *fence.Case) { c.Sentinels[0].FailoverState, c.Sentinels[0].Chose = s, chose }
	}
	for name, tc := range map[string]struct {
		edit func(*fence.Case)
		held bool
	}{
		"the request has arrived":    {func(*fence.Case) {}, true},
		"the sentinel is selecting":  {state("select_slave", false), true},
		"it has selected this one":   {state("send_slaveof_noone", true), true},
		"it has selected another":    {state("send_slaveof_noone", false), false},
		"it has promoted this one":   {state("wait_promotion", true), false},
		"there is no failover":       {state("", false), false},
		"it knows it as ineligible":  {func(c *fence.Case) { c.Sentinels[0].Knows = nil }, false},
		"the master is down":         {func(c *fence.Case) { c.Servers[0].Answered = false }, false},
		"only another replica is up": {func(c *fence.Case) { c.Servers[0].Addr = addr("n3") }, false},
		"it has waited long enough":  {func(c *fence.Case) { c.DownFor = c.DownAfter + listedMargin }, false},
	} {
		c := fence.Case{
			DownAfter: 5 * time.Second, Self: fence.Self{Addr: me, Follows: master, HasData: true, Ran: true},
			Servers: []fence.ServerView{{Addr: master, Answered: true, Role: fleet.RoleMaster, Keys: 5}}, Sentinels: names(master, 3, nil),
		}
		c.Sentinels[0].FailoverState, c.Sentinels[0].Knows = "wait_start", map[fleet.Addr]fence.Known{me: {Priority: 1}}
		tc.edit(&c)
		if d := fence.Return(Topology{}, c); d.Start == tc.held {
			t.Errorf("%s: %s: %s", name, d.Rule, d.Reason)
		}
	}
}
