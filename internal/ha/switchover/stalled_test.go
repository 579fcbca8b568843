package switchover

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// stalledFacts returns a group whose master n1 is down, with two eligible replicas and no election.
func stalledFacts() Facts {
	var f Facts
	at := func(node string, port int) fleet.Member {
		return fleet.Member{Node: node, Addr: fleet.Addr{Host: node, Port: port}}
	}
	for _, node := range []string{"n1", "n2", "n3"} {
		f.Servers = append(f.Servers, Server{Node: node, Addr: at(node, 6379).Addr, Role: fleet.RoleReplica, Master: at("n1", 6379).Addr})
		f.Sentinels = append(f.Sentinels, Sentinel{Node: node, Addr: at(node, 26379).Addr, Answered: true,
			Names: at("n1", 6379).Addr, Epoch: 4, Flags: "s_down,o_down,master",
			Entries: []fleet.SeenInstance{{Addr: at("n2", 6379).Addr, Promotable: true}, {Addr: at("n3", 6379).Addr, Promotable: true}},
		})
	}
	f.Servers[0].Error, f.Sentinels[0].Error = "refused", "refused"
	return f
}

// TestStalled checks the decision of the agent on n3.
func TestStalled(t *testing.T) {
	const first, second = stalledAfter, stalledAfter + turnLength
	in := func(s *Sentinel, state string) {
		s.Flags, s.FailoverState = s.Flags+",failover_in_progress", state
	}
	chose := func(f *Facts, state, flags string) {
		in(&f.Sentinels[2], state)
		f.Sentinels[2].Entries[0].Flags = flags
	}
	namesN2 := func(f *Facts) { f.Sentinels[1].Names, f.Servers[1].Role = f.Servers[1].Addr, fleet.RoleMaster }
	for name, tc := range map[string]struct {
		edit   func(*Facts)
		remedy Remedy
		after  time.Duration
	}{
		"no election":              {func(*Facts) {}, Retry, second},
		"a split vote":             {func(f *Facts) { in(&f.Sentinels[1], "wait_start"); in(&f.Sentinels[2], "wait_start") }, Retry, second},
		"only it can promote":      {func(f *Facts) { f.Sentinels[1].Entries = nil }, Retry, first},
		"it cannot promote":        {func(f *Facts) { f.Sentinels[2].Entries = nil }, 0, 0},
		"the replicas are silent":  {func(f *Facts) { f.Servers[1].Error, f.Servers[2].Error = "timeout", "timeout" }, 0, 0},
		"no quorum":                {func(f *Facts) { f.Sentinels[2].Flags = "s_down,master" }, 0, 0},
		"no majority":              {func(f *Facts) { f.Sentinels[1].Error = "timeout" }, 0, 0},
		"in TILT":                  {func(f *Facts) { f.Sentinels[2].Tilt = true }, 0, 0},
		"the master is back":       {func(f *Facts) { f.Servers[0].Error, f.Servers[0].Role = "", fleet.RoleMaster }, 0, 0},
		"a peer was elected":       {func(f *Facts) { in(&f.Sentinels[1], "wait_promotion") }, 0, 0},
		"a peer has a later epoch": {func(f *Facts) { f.Sentinels[1].Epoch++ }, 0, 0},
		"that peer is unreachable": {func(f *Facts) { f.Sentinels[0].Epoch++ }, Retry, second},
		"it is promoting":          {func(f *Facts) { chose(f, "wait_promotion", "slave,promoted") }, 0, 0},
		"its candidate is slow":    {func(f *Facts) { chose(f, "wait_promotion", "slave,promoted"); f.Servers[1].Error = "timeout" }, 0, 0},
		"its candidate exited":     {func(f *Facts) { chose(f, "wait_promotion", "slave,promoted"); f.Servers[1].Gone = true }, Retry, first},
		"its candidate is down":    {func(f *Facts) { chose(f, "send_slaveof_noone", "s_down,slave,promoted") }, Retry, first},
		"its new master is down":   {func(f *Facts) { chose(f, "reconf_slaves", "s_down,slave,promoted") }, 0, 0},
		"an unannounced promotion": {func(f *Facts) { f.Servers[1].Role = fleet.RoleMaster }, UndoPromotion, first + time.Second},
		"it was overtaken":         {namesN2, Correct, first},
		"its peer is outdated":     {func(f *Facts) { namesN2(f); f.Sentinels[1].Epoch-- }, 0, 0},
		"its peer was overtaken":   {func(f *Facts) { f.Sentinels[1].Names = f.Servers[1].Addr }, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := stalledFacts()
			tc.edit(&f)
			got := Stalled(f.Sentinels[2].Addr, f.Servers, f.Sentinels)
			if got.Remedy != tc.remedy || got.After != tc.after {
				t.Errorf("got %+v, want remedy %d after %s", got, tc.remedy, tc.after)
			}
			if got.Remedy > Retry && got.Server.Node != "n2" || got.Remedy == Correct && (got.Epoch != 5 || got.Peer.Node != "n2") {
				t.Errorf("got %+v, want the server on n2 and a new epoch", got)
			}
		})
	}
}

// TestStalledWithDemotedMaster covers a master that restarted as a replica before most sentinels had learned of its promotion.
func TestStalledWithDemotedMaster(t *testing.T) {
	for name, tc := range map[string]struct {
		edit   func(*Facts)
		remedy Remedy
	}{
		"the other replicas are barred": {func(*Facts) {}, Reinstate},
		"it is barred too":              {func(f *Facts) { f.Servers[0].Priority = 0 }, 0},
		"its link is up":                {func(f *Facts) { f.Servers[0].LinkUp = true }, 0},
		"another server is a master":    {func(f *Facts) { f.Servers[2].Role = fleet.RoleMaster }, 0},
		"it follows an outside server":  {func(f *Facts) { f.Servers[0].Master.Host = "elsewhere" }, 0},
		"no majority names it":          {func(f *Facts) { f.Sentinels[1].Error = "timeout" }, 0},
		"a peer has a later epoch":      {func(f *Facts) { f.Sentinels[1].Epoch++ }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f := stalledFacts()
			f.Servers[0].Error, f.Servers[0].Master, f.Servers[0].Priority = "", f.Servers[1].Addr, 50
			f.Sentinels[2].Entries = nil
			tc.edit(&f)
			if got := Stalled(f.Sentinels[2].Addr, f.Servers, f.Sentinels); got.Remedy != tc.remedy || got.Remedy != 0 && got.Server.Node != "n1" {
				t.Errorf("got %+v, want remedy %d for the server on n1", got, tc.remedy)
			}
		})
	}
}
