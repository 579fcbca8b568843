package site

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func at(host string) fleet.Addr { return fleet.Addr{Host: host, Port: 6379} }

// standby returns a standby site (n1 to n3) that replicates from h2 through n1. The active site's
// master is h1, and all offsets are equal.
func standby() Case {
	c := Case{Group: "g", Memory: Memory{Site: fleet.Site{Epoch: 1, State: fleet.SiteStandby}, Detached: true}, Same: time.Minute}
	data := fleet.SiteData{ReplID: "a", Offset: 1000, Keys: 100}
	for i, follows := range []string{"h2", "n1", "n1"} {
		node := fmt.Sprintf("n%d", i+1)
		c.Own = append(c.Own, Server{Node: node, Addr: at(node), Asked: true, Answered: true, Mark: Mark{1, fleet.SiteStandby}, Follows: at(follows), Link: true, Hidden: true, SiteData: data})
		c.Others = append(c.Others, Server{Addr: at(fmt.Sprintf("h%d", i+1)), Asked: true, Answered: true, Mark: Mark{1, fleet.SiteActive}, Follows: at("h1"), Link: true, SiteData: data})
	}
	master(&c.Others[0])
	return c
}

func master(s *Server) { s.Master, s.Link, s.Follows = true, false, fleet.Addr{} }
func parked(s *Server) { s.Master, s.Link, s.Follows = false, false, fleet.Addr{} }
func silent(s *Server) { *s = Server{Node: s.Node, Addr: s.Addr, Asked: true, Error: "timeout"} }

func each(all Servers, edits ...func(*Server)) {
	for i := range all {
		for _, edit := range edits {
			edit(&all[i])
		}
	}
}

func marked(epoch int, state fleet.SiteState) func(*Server) {
	return func(s *Server) { s.Mark = Mark{epoch, state} }
}

func history(id string, keys int64) func(*Server) {
	return func(s *Server) { s.SiteData = fleet.SiteData{ReplID: id, Offset: 50, Keys: keys} }
}

func (c *Case) is(epoch int, state fleet.SiteState) {
	c.Memory.Site = fleet.Site{Epoch: epoch, State: state}
	each(c.Own, marked(epoch, state))
}

// promoted parks all servers and chooses n1 as the first master.
func (c *Case) promoted() {
	c.is(2, fleet.SiteStarting)
	c.Memory.First = "n1"
	each(c.Own, parked)
	each(c.Others, silent)
}

// lagging promotes n1 at offset 1000, which n2 lacks 100 bytes of, and then edits n2.
func lagging(edit func(*Server)) func(*Case) {
	return func(c *Case) {
		c.promoted()
		master(&c.Own[0])
		c.Own[0].SiteData = fleet.SiteData{ReplID: "b", Offset: 1200, ReplID2: "a", SecondOffset: 1001, Keys: 100}
		c.Own[1].Offset = 900
		edit(&c.Own[1])
	}
}

func TestNext(t *testing.T) {
	synced := func(offset int64, link bool) func(*Server) {
		return func(s *Server) {
			if s.ReplID, s.Offset = "b", offset; link {
				s.Follows, s.Link = at("n1"), true
			}
		}
	}
	for name, tc := range map[string]struct {
		self int
		edit func(*Case)
		want string
	}{
		"in sync":                  {0, func(*Case) {}, "|"},
		"in sync behind a fellow":  {2, func(*Case) {}, "|"},
		"it follows a replica":     {0, func(c *Case) { each(c.Own, parked) }, "follow h2|"},
		"the master, where alone":  {0, func(c *Case) { each(c.Own, parked); each(c.Others[1:], silent) }, "follow h1|"},
		"a fellow comes first":     {1, func(c *Case) { parked(&c.Own[1]) }, "follow n1|"},
		"never a later fellow":     {0, func(c *Case) { parked(&c.Own[0]); c.Own[1].Follows = at("h3") }, "follow h2|"},
		"its upstream is promoted": {0, func(c *Case) { master(&c.Others[1]); silent(&c.Others[0]) }, "park|"},
		"its fellow is lost":       {1, func(c *Case) { silent(&c.Own[0]) }, "park|"},
		"home is silent":           {0, func(c *Case) { each(c.Others, silent) }, "|no data is arriving from h2:6379: no server at the other site is responding (timeout)"},
		"home sends its last":      {0, func(c *Case) { each(c.Others, marked(2, fleet.SiteFenced)); parked(&c.Others[0]) }, "|"},
		"no link for long":         {0, func(c *Case) { c.Own[0].Link = false }, "park|"},
		"no link yet":              {0, func(c *Case) { c.Own[0].Link, c.Same = false, 0 }, "|no replication link"},
		"ahead of its upstream":    {0, func(c *Case) { each(c.Own, parked); c.Own[0].Offset++ }, "|h2:6379 has not caught up"},
		"home knows no standby":    {0, func(c *Case) { each(c.Own, parked); each(c.Others, marked(0, "")) }, "|the other site is not configured"},
		"home was recreated":       {0, func(c *Case) { c.is(3, fleet.SiteStandby); each(c.Own, parked) }, "|the other site was recreated: it is active at epoch 1"},
		"home started again":       {0, func(c *Case) { each(c.Own, parked); each(c.Others, history("b", 50)) }, "follow h2|"},
		"home lost its data":       {0, func(c *Case) { each(c.Own, parked); each(c.Others, history("b", 49)) }, "stop h2|"},
		"an empty one sees it too": {0, func(c *Case) { each(c.Own, parked); history("c", 0)(&c.Own[0]); each(c.Others, history("b", 1)) }, "stop h2|"},
		"keys deleted at home":     {0, func(c *Case) { each(c.Own, parked); each(c.Others, func(s *Server) { s.Keys = 0 }) }, "follow h2|"},
		"the data crosses once":    {1, func(c *Case) { each(c.Own, parked, history("b", 0)); c.Own[0].Syncing = true }, "|waiting for another local server"},
		"demoted": {0, func(c *Case) {
			c.is(1, fleet.SiteDemoting)
			c.Memory.Own = true
			each(c.Own, parked, history("b", 100))
		}, "keep h2|saving its data"},
		"demoted, and kept": {0, func(c *Case) {
			c.is(1, fleet.SiteDemoting)
			each(c.Own, parked, history("b", 900))
			c.Memory.Own, c.Memory.Kept = true, c.Own[0].Name()
		}, "follow h2|"},
		"demoted, with nothing more":   {0, func(c *Case) { c.is(1, fleet.SiteDemoting); c.Memory.Own = true; each(c.Own, parked) }, "follow h2|"},
		"a fenced master":              {0, func(c *Case) { c.is(2, fleet.SiteFenced); master(&c.Own[0]) }, "yield|"},
		"a fenced replica":             {1, func(c *Case) { c.is(2, fleet.SiteFenced); c.Own[1].Hidden = false }, "hide|"},
		"it passes the last on":        {1, func(c *Case) { c.is(2, fleet.SiteFenced) }, "|"},
		"a claim stops no server":      {0, func(c *Case) { c.is(2, fleet.SiteClaiming) }, "fence h1,fence h2,fence h3|receiving the other site's"},
		"later it does":                {0, func(c *Case) { c.is(2, fleet.SiteChoosing); each(c.Others, marked(2, fleet.SiteFenced)) }, "park,depose h1|waiting for the coordinator"},
		"no stranger is touched":       {0, func(c *Case) { c.is(2, fleet.SiteChoosing); each(c.Others, marked(0, "")) }, "park|waiting for the coordinator"},
		"the chosen one":               {0, (*Case).promoted, "attach|"},
		"another waits for it":         {1, (*Case).promoted, "|0 other local servers"},
		"and follows it":               {1, func(c *Case) { c.promoted(); master(&c.Own[0]) }, "attach n1|"},
		"not an old master":            {1, func(c *Case) { c.promoted(); master(&c.Own[2]); c.Own[2].Mark = Mark{1, fleet.SiteActive} }, "|0 other local servers"},
		"one that lags stays hidden":   {1, lagging(func(*Server) {}), "follow n1|catching up"},
		"while it catches up":          {1, lagging(synced(950, true)), "|catching up"},
		"unless its link is stuck":     {1, lagging(func(s *Server) { s.Follows = at("n1") }), "park|catching up"},
		"then it reconnects":           {1, lagging(synced(1000, true)), "park|catching up"},
		"without saving its data":      {1, lagging(synced(1300, false)), "|catching up"},
		"and is attached":              {1, lagging(synced(1100, false)), "attach n1|"},
		"no stop right after a change": {0, func(c *Case) { each(c.Own, parked); each(c.Others, history("b", 1)); c.Same = 0 }, "|h2:6379 at the other site has 1 key from"},
		"the chosen one comes late":    {0, func(c *Case) { c.promoted(); master(&c.Own[1]) }, "attach n2|"},
		"it has lost its data":         {0, func(c *Case) { c.promoted(); c.Own[0].Keys, c.Own[0].Silent = 0, -1 }, "|it was chosen"},
		"or the last of it":            {0, func(c *Case) { c.promoted(); c.Own[0].Offset, c.Own[0].Silent = 900, -1 }, "|it was chosen"},
		"restarted with all":           {0, func(c *Case) { c.promoted(); c.Own[0].Silent = -1 }, "attach|"},
		"no master that counts":        {0, func(c *Case) { each(c.Own, parked); each(c.Others[1:], silent); c.Others[0].Counts = true }, "|the other site has no server"},
		"such a one is left":           {0, func(c *Case) { c.Own[0].Follows = at("h1"); each(c.Others[1:], silent); c.Others[0].Counts = true }, "park|"},
		"one that had more":            {1, func(c *Case) { c.promoted(); master(&c.Own[0]); c.Own[1].Offset++ }, "keep n1|saving its data"},
		"attached":                     {1, func(c *Case) { c.promoted(); c.Memory.Detached = false }, "|"},
	} {
		c := standby()
		tc.edit(&c)
		c.Self = c.Own[tc.self]
		c.Self.Marks = []string{c.Memory.Mark().User(c.Group)}
		steps, waits := Next(c)
		var did []string
		for _, s := range steps {
			did = append(did, strings.TrimSpace(string(s.Do)+" "+s.To.Addr.Host))
		}
		if got := strings.Join(did, ",") + "|" + waits; !strings.HasPrefix(got, tc.want) || strings.HasSuffix(tc.want, "|") && waits != "" {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestLearn(t *testing.T) {
	reports := func(epoch int, state fleet.SiteState) Servers {
		return Servers{{Answered: true, Mark: Mark{epoch, state}}}
	}
	active, fenced := fleet.Site{Epoch: 1, State: fleet.SiteActive}, fleet.Site{Epoch: 2, State: fleet.SiteFenced}
	for name, tc := range map[string]struct {
		is, want    fleet.Site
		own, others Servers
	}{
		"the other claims":           {active, fenced, nil, reports(2, fleet.SiteClaiming)},
		"a peer has yielded":         {active, fenced, reports(2, Yielded), nil},
		"the same epoch":             {active, active, nil, reports(1, fleet.SiteActive)},
		"its own site is further":    {active, active, reports(3, fleet.SiteActive), reports(3, fleet.SiteStandby)},
		"a standby stays what it is": {fleet.Site{State: fleet.SiteStandby}, fleet.Site{Epoch: 1, State: fleet.SiteStandby}, nil, reports(1, fleet.SiteActive)},
	} {
		if got := Learn(tc.is, tc.own, tc.others); got != tc.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
	m := Memory{}.With(active)
	if m.Detached || !m.Own || m.With(fenced).With(active).Site != fenced || !m.With(fleet.Site{Epoch: 3, State: fleet.SiteActive}).Detached {
		t.Errorf("a fence does not last, or a turn that was missed counts for nothing: %+v", m)
	}
	if got := MarkOf("g", []string{Mark{2, Yielded}.User("g"), Mark{1, fleet.SiteActive}.User("g"), Mark{9, fleet.SiteActive}.User("g-2"), "default"}); got != (Mark{2, Yielded}) {
		t.Errorf("the mark is %+v", got)
	}
}

func TestWhole(t *testing.T) {
	for name, edit := range map[string]func(*Case){
		"":                       func(*Case) {},
		"a byte is missing":      func(c *Case) { c.Others[0].Offset++ },
		"the master is silent":   func(c *Case) { silent(&c.Others[0]) },
		"it was started since":   func(c *Case) { c.Others[0].Mark.State = fleet.SiteFenced },
		"another has taken over": func(c *Case) { master(&c.Others[1]) },
	} {
		c := standby()
		c.is(2, fleet.SiteClaiming)
		parked(&c.Others[0])
		c.Others[0].Mark, c.Self = Mark{2, Yielded}, c.Own[0]
		edit(&c)
		if r := Report(c); r.Whole != (name == "") {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestFurthest(t *testing.T) {
	for want, all := range [][]fleet.SiteData{
		{{ReplID: "a", Offset: 5, Silent: time.Second}, {ReplID: "a", Offset: 5}, {ReplID: "old", Offset: 99, Silent: time.Hour}},
		{{ReplID: "a", Offset: 5}, {ReplID: "b", Offset: 9, ReplID2: "a", SecondOffset: 6, Silent: time.Second}, {ReplID: "c", Keys: 99, Silent: -1}},
		{{ReplID: "a", Keys: 1, Silent: -1}, {ReplID: "b", Keys: 3, Silent: -1}, {ReplID: "c", Keys: 3, Offset: 9, Silent: -1}},
	} {
		if got := Furthest(all); got != want {
			t.Errorf("%+v: %d, want %d", all, got, want)
		}
	}
}

func TestForecasts(t *testing.T) {
	forked := func(c *Case) {
		c.is(2, fleet.SiteFenced)
		each(c.Others, marked(2, fleet.SiteActive), func(s *Server) { s.ReplID, s.ReplID2, s.SecondOffset = "b", "a", 1001 })
	}
	for name, tc := range map[string]struct {
		edit            func(*Case)
		promote, demote string
	}{
		"in sync":             {func(c *Case) { c.Others[0].Offset += 7 }, "2 Nothing is lost. The other site's master is 7 bytes ahead", "already the standby"},
		"home is gone":        {func(c *Case) { each(c.Others, silent); c.Own[2].Offset++ }, "2 n3 is the most up to date, at offset 1001", "already the standby"},
		"no link":             {func(c *Case) { each(c.Own, parked); c.Others[0].Offset += 7 }, "are 7 bytes ahead", "already the standby"},
		"stuck":               {func(c *Case) { c.is(2, fleet.SiteClaiming); each(c.Others, silent) }, "2 n1", "promote the other site first"},
		"active":              {func(c *Case) { c.is(1, fleet.SiteActive) }, "already the active site", "promote the other site first"},
		"after a switch":      {func(c *Case) { forked(c); each(c.Own, parked) }, "3 n1", "false Nothing is lost"},
		"past the fork":       {func(c *Case) { forked(c); c.Own[1].Offset += 30 }, "3 n2", "true n2 has 30 bytes written after the sites diverged at offset 1000"},
		"started since":       {func(c *Case) { forked(c); history("c", 5)(&c.Own[1]) }, "3 n1", "true n2 has 5 keys whose replication history"},
		"one is silent":       {func(c *Case) { forked(c); silent(&c.Own[1]) }, "3 n1", "true n2 is not reporting"},
		"no server to follow": {func(c *Case) { forked(c); each(c.Others, silent) }, "3 n1", "no master to replicate from"},
	} {
		c := standby()
		tc.edit(&c)
		p, errP := Promote(c.Memory.Site, c.Own, c.Others)
		d, errD := Demote(c.Memory.Site, c.Own, c.Others)
		if got := fmt.Sprintf("%d %s %v", p.To.Epoch, p.Message, errP); !strings.Contains(got, tc.promote) || p.Planned != (name == "in sync") {
			t.Errorf("%s: promote: %s", name, got)
		}
		if got := fmt.Sprintf("%t %s %v", d.Discards, d.Message, errD); !strings.Contains(got, tc.demote) {
			t.Errorf("%s: demote: %s", name, got)
		}
	}
}

func TestWhoseDataIsKeptBeforeASync(t *testing.T) {
	follows := fleet.Site{Epoch: 1, State: fleet.SiteStandby}
	synced := Memory{Site: follows, Detached: true}
	if synced.With(follows).Own {
		t.Error("a standby that follows has nothing of its own")
	}
	if !(Memory{}).With(follows).Own {
		t.Error("a new standby may hold an earlier group's writes")
	}
	if !synced.With(fleet.Site{Epoch: 1, State: fleet.SiteStopped}).With(fleet.Site{Epoch: 1, Turn: 1, State: fleet.SiteDemoting}).Own {
		t.Error("a standby that was stopped holds the only copy")
	}
}

func TestAPromotionPromisesNoMoreThanItKeeps(t *testing.T) {
	c := standby()
	p, err := Promote(c.Memory.Site, c.Own, c.Others)
	if lossy := p.Lossy(); err != nil || !p.Planned || lossy.Planned || !strings.Contains(lossy.Message, "waits up to 5s: writes not replicated by then are lost") {
		t.Errorf("%+v, %v", lossy, err)
	}
	each(c.Own, parked)
	each(c.Others, silent)
	if p, err = Promote(c.Memory.Site, c.Own, c.Others); err != nil || !strings.Contains(p.Message, "stalled before that for up to repl-timeout") {
		t.Errorf("%+v, %v", p, err)
	}
}
