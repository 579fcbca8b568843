package site

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// shardCase returns the only server of the second of three shards, in sync with the other site's master and replica.
func shardCase(state fleet.SiteState) Case {
	shard := Shard{Index: 1, Count: 3, Number: 2, Slots: "100-199"}
	member := func(host string, mark Mark) Server {
		return Server{Addr: fleet.Addr{Host: host, Port: 1}, Asked: true, Answered: true, Mark: mark, Shard: shard,
			SiteData: fleet.SiteData{ReplID: "a", Offset: 9, Keys: 5}}
	}
	c := Case{Group: "g", Shard: shard, Memory: Memory{Site: fleet.Site{Epoch: 2, State: state}, Detached: true, Slots: shard.Slots}}
	c.Self = member("own", c.Memory.Mark())
	c.Self.Node, c.Self.Hidden, c.Self.Marks = "n1", true, c.marks()
	master, replica := member("master", Mark{2, fleet.SiteActive}), member("replica", Mark{2, fleet.SiteActive})
	master.Master, master.Cluster, replica.Cluster, replica.Link, replica.Follows = true, true, true, true, master.Addr
	c.Own, c.Others = Servers{c.Self}, Servers{master, replica}
	return c
}

func eachOther(edit func(*Server)) func(*Case) {
	return func(c *Case) {
		for i := range c.Others {
			edit(&c.Others[i])
		}
	}
}

func TestClusterSteps(t *testing.T) {
	var (
		running = func(c *Case) { c.Self.Cluster, c.Self.Master, c.Others = true, true, nil }
		frozen  = func(c *Case) { running(c); c.Self.Frozen = true }
		loaded  = func(c *Case) { frozen(c); c.Memory.Joins, c.Persistent = true, true }
		stopped = eachOther(func(s *Server) { s.Frozen, s.Mark.State = true, fleet.SiteFenced })
		durable = func(c *Case) { loaded(c); c.Self.Durable = true }
		module  = func(c *Case) { stopped(c); c.Others[1].Modules = []string{"m"} }
	)
	for name, tc := range map[string]struct {
		state fleet.SiteState
		edit  func(*Case)
		want  string
	}{
		"follows the replica": {fleet.SiteStandby, func(*Case) {}, "follow replica"},
		"first slots":         {fleet.SiteStandby, func(c *Case) { c.Memory.Slots = "" }, "follow replica"},
		"another shard":       {fleet.SiteStandby, eachOther(func(s *Server) { s.Shard.Index = 0 }), "[group.site] lists no server"},
		"more shards":         {fleet.SiteStandby, eachOther(func(s *Server) { s.Shard.Count = 4 }), "the other site has 4 shards"},
		"no cluster":          {fleet.SiteStandby, eachOther(func(s *Server) { s.Shard = Shard{} }), "the other site is not a cluster"},
		"moved slots":         {fleet.SiteStandby, eachOther(func(s *Server) { s.Shard.Slots = "100" }), "the other site has moved"},
		"unpaired":            {fleet.SiteStandby, eachOther(func(s *Server) { s.Shard.Slots = "" }), "the other site's shard has no slots"},
		"fenced":              {fleet.SiteFenced, running, "freeze"},
		"stays frozen":        {fleet.SiteFenced, frozen, ""},
		"demoted":             {fleet.SiteDemoting, frozen, "leave-cluster"},
		"missed a turn":       {fleet.SiteActive, running, "freeze"},
		"joined":              {fleet.SiteStarting, func(c *Case) { running(c); c.Memory.Joins = true }, "joined-cluster"},
		"awaits its AOF":      {fleet.SiteStarting, loaded, "it accepts writes once"},
		"has its AOF":         {fleet.SiteStarting, durable, "joined-cluster"},
		"needs no AOF":        {fleet.SiteStarting, func(c *Case) { loaded(c); c.Persistent = false }, "joined-cluster"},
		"resumes":             {fleet.SiteClaiming, stopped, "follow replica"},
		"keeps its own data":  {fleet.SiteClaiming, func(c *Case) { stopped(c); c.Memory.Own = true }, "receiving"},
		"other history":       {fleet.SiteClaiming, func(c *Case) { stopped(c); c.Self.ReplID = "b" }, "receiving"},
		"lacks a module":      {fleet.SiteClaiming, module, "receiving"},
		"chosen":              {fleet.SiteStarting, func(c *Case) { c.Others, c.Memory.First = nil, "n2,n1,n3" }, "attach"},
		"not chosen":          {fleet.SiteStarting, func(c *Case) { c.Others, c.Memory.First = nil, "n1,n2,n1" }, "0 other local"},
		"freezes the other site": {fleet.SiteClaiming, eachOther(func(s *Server) { s.Mark.State = fleet.SiteFenced }),
			"follow replica fence master fence replica"},
	} {
		c := shardCase(tc.state)
		tc.edit(&c)
		steps, got := Next(c.Narrowed())
		if len(steps) > 0 {
			got = ""
		}
		for _, s := range steps {
			got += string(s.Do) + " " + s.To.Addr.Host + " "
		}
		if !strings.HasPrefix(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestShardHasLastWrites(t *testing.T) {
	lagging := func(c *Case) { c.Own = append(c.Own, c.Self); c.Own[1].Offset-- }
	for name, edit := range map[string]func(*Case){
		"whole":                 func(*Case) {},
		"a peer lags":           lagging,
		"whole after a timeout": func(c *Case) { lagging(c); c.Same = peerTimeout },
		"whole, a peer is new":  func(c *Case) { lagging(c); c.Own[1].ReplID = "b" },
		"the master runs":       func(c *Case) { c.Others[0].Frozen = false },
		"its replica can win":   func(c *Case) { c.Others[1].Frozen = false },
		"the master is ahead":   func(c *Case) { c.Others[0].Offset++ },
		"the master is silent":  func(c *Case) { c.Others[0] = Server{Asked: true} },
		"a replaced master":     func(c *Case) { c.Self.ReplID, c.Self.ReplID2, c.Self.SecondOffset = "b", "a", 10 },
		"frozen in an old turn": func(c *Case) { c.Others[0].Mark.Epoch = 1 },
	} {
		c := shardCase(fleet.SiteClaiming)
		eachOther(func(s *Server) { s.Frozen, s.Mark.State = true, fleet.SiteFenced })(&c)
		edit(&c)
		r := Report(c)
		if _, whole := r.Data(); whole != strings.HasPrefix(name, "whole") || r.Whole || r.Holds != nil {
			t.Errorf("%q: %+v", name, r)
		}
	}
}

func TestShardMark(t *testing.T) {
	for _, s := range []Shard{{Index: 2, Count: 3, Slots: "0-99,4000"}, {Count: 3}} {
		marks := []string{Shard{Index: 1, Count: 9}.User("other"), s.User("g"), Mark{4, fleet.SiteActive}.User("g")}
		if got := PublishedShard("g", marks); got != s || !IsMark(marks[1]) || MarkOf("g", marks).Epoch != 4 {
			t.Errorf("%v is read as %+v", marks, got)
		}
	}
}

func TestPromoteClusterNeedsEverySlotOnce(t *testing.T) {
	for slots, want := range map[string]string{
		"200-16383,0-99": "",
		"":               "shard 2 has never replicated",
		"0-16383":        "two shards have the data of slots 100-199",
		"0-99":           "no shard has the data of slots 200-16383",
	} {
		a, b := shardCase(fleet.SiteStandby), shardCase(fleet.SiteStandby)
		a.Own[0].Link, a.Own[0].Follows = true, a.Others[1].Addr
		b.Own[0].Shard.Slots, b.Others = slots, nil
		p, err := PromoteCluster(a.Memory.Site, []Case{a, b})
		if err != nil && (want == "" || !strings.HasPrefix(err.Error(), want)) || err == nil && (want != "" || p.Planned || p.To.Epoch != 3) {
			t.Errorf("%q: %+v, %v", slots, p, err)
		}
	}
}
