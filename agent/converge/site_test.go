package converge

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/site"
)

func TestPlanAtASite(t *testing.T) {
	first := site.Server{Node: "n2", Addr: addr("10.0.0.2", 6379), Asked: true}
	up := func(in *Instance) {
		in.Unit.State, in.Sentinel, in.Redis = fleet.UnitActive, &Sentinel{}, &Redis{Role: fleet.RoleReplica, LinkUp: true, CaughtUp: true, RewriteDue: true}
		in.Site.Self, in.Memory.RaisePriority = site.Server{Answered: true, Hidden: true}, true
	}
	noFile := func(in *Instance) { in.Disk.NoRole = true }
	firstIs := func(answered, master bool) func(*Instance) {
		return func(in *Instance) { noFile(in); in.Site.Own[0].Answered, in.Site.Own[0].Master = answered, master }
	}
	for name, tc := range map[string]struct {
		kind  fleet.Kind
		state fleet.SiteState
		edit  func(*Instance)
		want  string
	}{
		"a master, with a silent site": {fleet.KindRedis, fleet.SiteActive, func(*Instance) {}, "start-redis  100 active|"},
		"not before that was asked":    {fleet.KindRedis, fleet.SiteActive, func(in *Instance) { in.Site.Others[0].Asked = false }, "|site"},
		"a replica does not wait":      {fleet.KindRedis, fleet.SiteActive, func(in *Instance) { in.Site.Others[0].Asked, in.Disk.Follows = false, first.Addr }, "start-redis 10.0.0.2:6379 0 active|"},
		"a fenced master":              {fleet.KindRedis, fleet.SiteFenced, func(*Instance) {}, "start-redis 127.0.0.1:0 0 fenced|site"},
		"a standby is not raised":      {fleet.KindRedis, fleet.SiteStandby, up, "site mark,try-rewrite|"},
		"an active one is":             {fleet.KindRedis, fleet.SiteActive, up, "site mark,try-rewrite,raise-priority|"},
		"a sentinel that runs":         {fleet.KindSentinel, fleet.SiteFenced, func(in *Instance) { up(in); noFile(in) }, "site dismiss|"},
		"one that systemd starts":      {fleet.KindSentinel, fleet.SiteFenced, func(in *Instance) { in.Unit.State = fleet.UnitActivating; noFile(in) }, "site dismiss|"},
		"one with an old file":         {fleet.KindSentinel, fleet.SiteStarting, func(*Instance) {}, "site dismiss|"},
		"one at a standby":             {fleet.KindSentinel, fleet.SiteStandby, noFile, "|"},
		"also if others name a master": {fleet.KindSentinel, fleet.SiteStandby, func(in *Instance) { noFile(in); in.Sentinels = votes("n2") }, "|"},
		"it is installed all the same": {fleet.KindSentinel, fleet.SiteStandby, func(in *Instance) { in.Identity = "" }, "install|"},
		"it waits for the master":      {fleet.KindSentinel, fleet.SiteStarting, firstIs(true, false), "|site"},
		"and watches it":               {fleet.KindSentinel, fleet.SiteStarting, firstIs(true, true), "start-sentinel 10.0.0.2:6379 0 starting|"},
		"also one that has ended":      {fleet.KindSentinel, fleet.SiteStarting, firstIs(false, false), "start-sentinel 10.0.0.2:6379 0 starting|"},
	} {
		g := goal(tc.kind, func(g *fleet.InstanceGoal) { g.Topology = fleet.Replication })
		own := g.Instances[0]
		in := Instance{Identity: own.GroupID, Unit: fleet.UnitStatus{State: fleet.UnitInactive}, Memory: Memory{Started: true, ReplID: "a"}, Site: &site.Case{
			Memory: site.Memory{Site: fleet.Site{Epoch: 2, State: tc.state, First: first.Node}, Detached: tc.state != fleet.SiteActive},
			Own:    site.Servers{first}, Others: site.Servers{{Asked: true}},
		}}
		in.Disk.Dataset.Present = true
		tc.edit(&in)
		out := Plan(g, Facts{Instances: map[fleet.InstanceID]Instance{own.ID: in}})
		var steps []string
		for _, s := range out.Steps {
			text := strings.TrimSpace(fmt.Sprint(s.Kind, " ", s.Site.Do))
			if s.Kind == StartRedis || s.Kind == StartSentinel {
				text += fmt.Sprintf(" %s %d %s", s.Follow, s.Priority, s.Site.Memory.State)
			}
			steps = append(steps, text)
		}
		if got := strings.Join(steps, ",") + "|" + strings.TrimPrefix(out.Rules[own.ID], "as-it-was"); got != tc.want {
			t.Errorf("%s: %s (%s), want %s", name, got, out.Reasons[own.ID], tc.want)
		}
	}
}

// atPromotedSite puts an instance at a site that is being promoted, with its shard's master on n1.
func atPromotedSite(s *situation) *situation {
	s.in.Site = &site.Case{Memory: site.Memory{
		Site: fleet.Site{Epoch: 2, Turn: 1, State: fleet.SiteStarting, First: "n1,n3"}, Detached: true,
	}}
	return s
}

// TestJoiningAPromotedCluster checks that a server enters the cluster only with the data that it stopped with, and that
// only the chosen one claims its shard's slots.
func TestJoiningAPromotedCluster(t *testing.T) {
	const slots, detached = "0-8191", "detached"
	for name, tc := range map[string]struct {
		edit func(*site.Case)
		// want is the slots that it starts with, or the rule that blocks it.
		want string
	}{
		"it was chosen as master":        {func(*site.Case) {}, slots},
		"it had no snapshot to save":     {func(c *site.Case) { c.Saved, c.Memory.Saved = false, "" }, slots},
		"its snapshot is missing":        {func(c *site.Case) { c.Saved = false }, detached},
		"it did not stop to join":        {func(c *site.Case) { c.Memory.Joins = false }, detached},
		"a replica waits for its master": {func(c *site.Case) { c.Memory.First = "n2,n3" }, "no-view"},
	} {
		s := atPromotedSite(situationOf(fleet.KindRedis))
		s.g, s.in.Disk.Dataset.Present = memberGoalOf().Instances[0], true
		s.in.Cluster = &Cluster{Down: &fence.Cluster{Goal: s.g.Cluster}}
		c := s.in.Site
		c.Saved, c.Memory.Saved, c.Memory.Joins, c.Memory.Slots = true, "L1:500", true, slots
		tc.edit(c)
		steps, got := s.plan()
		for _, step := range steps {
			switch stays := step.Site.Memory.Detached; {
			case stays && step.Follow == site.Nowhere() && step.Nodes == nil:
				got = detached
			case !stays && step.Follow == (fleet.Addr{}) && step.Nodes != nil:
				got = step.Nodes.Self().Slots.String()
			}
		}
		if got != tc.want {
			t.Errorf("%s: got %s with %+v, want %s", name, got, steps, tc.want)
		}
	}
}

// TestASavedSnapshotReplacesAnOldAOF covers a group whose spec disables the AOF.
func TestASavedSnapshotReplacesAnOldAOF(t *testing.T) {
	for name, tc := range map[string]struct{ aof, saved, loadsAOF bool }{
		"there is no AOF":                  {},
		"an AOF has its data":              {aof: true, loadsAOF: true},
		"it saved a snapshot when it left": {aof: true, saved: true},
	} {
		s := atPromotedSite(situationOf(fleet.KindRedis))
		s.g.Config, s.in.Site.Saved = fleet.Directives{"appendonly": {"no"}}, tc.saved
		s.in.Disk = Disk{Dataset: fleet.Dataset{Present: true}, OnlyWithAOF: tc.aof}
		if got := s.onlyStep(t, name); got.AOFFirst != tc.loadsAOF || got.Site.FromSnapshot != tc.saved {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// TestMaintenanceOfADetachedClusterServer checks that nothing undoes or persists the site's steps. The only other step
// is enabling the AOF that a promoted master waits for.
func TestMaintenanceOfADetachedClusterServer(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*site.Case)
		want []Kind
	}{
		"it is frozen":             {func(*site.Case) {}, nil},
		"it waits for its AOF":     {func(c *site.Case) { c.Memory.Joins = true }, []Kind{EnableAOF}},
		"it is no longer detached": {func(c *site.Case) { c.Memory.Detached = false }, []Kind{TryRewrite, EnableAOF}},
	} {
		s := atPromotedSite(situationOf(fleet.KindRedis).running())
		s.g, s.in.Memory.LoadedRDB = memberGoalOf().Instances[0], true
		s.in.Redis = &Redis{Role: fleet.RoleMaster, RewriteDue: true}
		self := &s.in.Site.Self
		self.Answered, self.Cluster, self.Frozen, s.in.Site.Persistent = true, true, true, true
		tc.edit(s.in.Site)
		steps, _ := s.plan()
		var got []Kind
		for _, step := range steps {
			if step.Kind != ForSite {
				got = append(got, step.Kind)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

// TestANewSentinelAtAPromotedSite checks that it is not told of servers that may still follow the other site.
func TestANewSentinelAtAPromotedSite(t *testing.T) {
	silent := addr("n3", 6379)
	s := atPromotedSite(situationOf(fleet.KindSentinel))
	s.in.Memory.Started, s.in.Sentinels, s.in.Site.Own = false, votes("n2"), site.Servers{{Node: "n3", Addr: silent}}
	s.in.Site.Memory.State, s.in.Site.Memory.Detached = fleet.SiteActive, false
	s.wantSteps(t, "before the servers were queried")

	s.in.Site.Own[0].Asked = true
	if got := s.onlyStep(t, "after the query"); !slices.Equal(got.Site.Unlisted, []fleet.Addr{silent}) {
		t.Errorf("the unlisted servers are %v, want %s", got.Site.Unlisted, silent)
	}
}
