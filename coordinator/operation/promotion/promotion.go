// Package promotion implements site promotion and demotion. It only advances the state in the
// group's record; the agents act on each state (see package site).
package promotion

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// serverTimeout is how long a phase waits for nonessential servers.
const serverTimeout = 10 * time.Second

// Kind returns the site operation, whose phases are the site states.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationSite, Next: next, Own: resumeLost, Inherits: true, KeepsSpec: true,
		Phases: []fleet.OperationPhase{phase(fleet.SiteClaiming), phase(fleet.SiteChoosing), phase(fleet.SiteStarting), phase(fleet.SiteDemoting)},
		Words: func(r fleet.Operation) string {
			what := map[fleet.SiteState]string{fleet.SiteClaiming: "site promotion of ", fleet.SiteDemoting: "site demotion of "}[r.Site.To.State]
			return cmp.Or(what, "site switch of ") + strings.Join(r.Groups, ", ")
		},
	}
}

func phase(s fleet.SiteState) fleet.OperationPhase { return fleet.OperationPhase(s) }

// resumeLost continues a promotion or demotion whose operation Consul has lost. Otherwise neither site would get a master, or
// a standby would permanently accept a full sync from a site that has lost its data. It never assumes --accept-loss.
func resumeLost(w fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range w.Spec.Spec.Groups {
		if g.Site == nil {
			continue
		}
		is := w.Site(g.Name)
		open := func(r fleet.Operation) bool {
			return r.Kind.SwitchesSite() && slices.Contains(r.Groups, g.Name)
		}
		if is == nil || !slices.Contains(Kind().Phases, phase(is.State)) || slices.ContainsFunc(operation.Open(w), open) {
			continue
		}
		r := operation.New(o.ID(), "coordinator", w.Now, w.Groups[g.Name].SiteOperationKind(), []string{g.Name})
		if r.Site.From, r.Site.To = is.Site, is.Site; is.State.Owns() {
			r.Site.To.State = fleet.SiteClaiming
		}
		s, due := operation.Advance(w, r, phase(is.State), "")
		s.Events = []fleet.Event{operation.Event(w, g.Name, r, "operation "+r.ID+" continues the site switch of group "+g.Name, "Consul has lost the operation that started it")}
		return s, due
	}
	return operation.Step{}, false
}

// run is an operation with its group's current state.
type run struct {
	w     fleet.State
	r     fleet.Operation
	rec   fleet.Group
	is    fleet.Site
	since time.Duration
	// shard, at index in a cluster's layout, limits the run to its servers.
	shard *fleet.Shard
	index int
}

func next(w fleet.State, r fleet.Operation, _ operation.Options) (operation.Step, bool) {
	if len(r.Groups) != 1 || w.Site(r.Groups[0]) == nil {
		return operation.Finish(w, r, true, "the group does not exist or has no second site")
	}
	u := run{w: w, r: r, rec: w.Groups[r.Groups[0]], is: w.Site(r.Groups[0]).Site, since: w.Now.Sub(r.Since)}
	removal, leaves := plan.Leaving(w)[u.rec.Name]
	switch {
	case leaves && r.Phase == fleet.OperationPending: // a promotion would stop the other site, and leave the group without a master
		return operation.Finish(w, r, true, "operation "+removal.ID+" is removing the group; nothing was changed")
	case leaves:
		return operation.Wait(r, "waiting for operation "+removal.ID+", which is removing the group")
	case r.Phase == fleet.OperationPending && u.is != r.Site.From:
		return operation.Finish(w, r, true, fmt.Sprintf("the group is now %s at epoch %d; nothing was changed", u.is.State, u.is.Epoch))
	case r.Phase == fleet.OperationPending:
		return u.advance(r.Site.To)
	case u.is.Turn != r.Site.To.Turn:
		return operation.Finish(w, r, true, "a later promote or demote has taken over")
	}
	switch u.is.State {
	case fleet.SiteClaiming:
		return u.claim()
	case fleet.SiteChoosing:
		return u.choose()
	case fleet.SiteStarting:
		return u.start()
	case fleet.SiteDemoting:
		return u.demote()
	case fleet.SiteActive, fleet.SiteStandby: // a Consul restore revived the completed operation
		return u.finish(u.is.State, "the group is "+string(u.is.State))
	default:
		return operation.Finish(w, r, true, fmt.Sprintf("the group is now %s at epoch %d", u.is.State, u.is.Epoch))
	}
}

func (u run) advance(to fleet.Site) (operation.Step, bool) {
	s, due := operation.Advance(u.w, u.r, phase(to.State), "")
	return u.with(s, to, "requested by an operator: operation "+u.r.ID), due
}

func (u run) finish(state fleet.SiteState, outcome string) (operation.Step, bool) {
	s, due := operation.Finish(u.w, u.r, false, outcome)
	return u.with(s, fleet.Site{Epoch: u.is.Epoch, Turn: u.is.Turn, State: state}, outcome), due
}

func (u run) with(s operation.Step, to fleet.Site, why string) operation.Step {
	u.rec.Site = to
	s.Groups = []fleet.Group{u.rec}
	s.Events = []fleet.Event{operation.Event(u.w, u.rec.Name, u.r, fmt.Sprintf("group %s is %s at site epoch %d", u.rec.Name, to.State, to.Epoch), why)}
	return s
}

// reportedInstance is an instance that has reported the current site state.
type reportedInstance struct {
	node string
	*fleet.InstanceReport
}

// instances returns the instances of a kind that have reported the current state, the online nodes
// that have not, and the total.
func (u run) instances(kind fleet.Kind) (have []reportedInstance, late []string, all int) {
	for _, node := range slices.Sorted(maps.Keys(u.w.Goals)) {
		for _, g := range u.w.Goals[node].Instances {
			if g.GroupID != u.rec.ID || g.Kind != kind || g.Assigned != fleet.Running || !u.covers(g) {
				continue
			}
			all++
			r := u.w.Reports[node]
			switch in := r.Report.Instance(g.ID); {
			case !r.Alive || u.w.WhyUnresponsive(node) != "":
			case in != nil && in.Site != nil && in.Site.Site == u.is:
				have = append(have, reportedInstance{node, in})
			default:
				late = append(late, node)
			}
		}
	}
	return have, late, all
}

func (u run) claim() (operation.Step, bool) {
	var least []fleet.SiteData
	whole, reached := true, false
	for _, shard := range u.shards() {
		servers, _, _ := shard.instances(fleet.KindRedis)
		data, found := shard.least(), false
		reached = reached || len(servers) == 0
		for _, s := range servers {
			reached = reached || s.Site.Reached > 0
			if holds, final := s.Site.Data(); final && holds != nil {
				data, found = *holds, true
			}
		}
		least, whole = append(least, data), whole && found
	}
	switch u.r.Site.Whole = u.r.Site.Whole || whole; {
	case u.r.Site.Whole:
	case !u.r.Site.Loss:
		return operation.Wait(u.r, "waiting for the other site's master to stop and its last writes to arrive; to continue without "+
			"them: redfleet site promote "+u.rec.Name+" --accept-loss")
	case reached && u.since < site.LastWritesTimeout:
		return operation.Wait(u.r, "waiting briefly for the other site's last writes")
	}
	u.is.State = fleet.SiteChoosing
	return u.withLeast(least).advance(u.is)
}

func (u run) choose() (operation.Step, bool) {
	var nodes, slots []string
	var least []fleet.SiteData
	for _, shard := range u.shards() {
		best, why := shard.furthest()
		if why != "" {
			return shard.wait(why)
		}
		holds, _ := best.Site.Data()
		if nodes, least = append(nodes, best.node), append(least, *holds); best.Site.Shard != nil {
			slots = append(slots, best.Site.Shard.Slots)
		}
	}
	if err := site.CheckSlots(slots); u.rec.Cluster != nil && err != nil {
		return operation.Wait(u.r, err.Error()+": bring the missing servers back, or promote the other site")
	}
	u.is.State, u.is.First = fleet.SiteStarting, strings.Join(nodes, ",")
	return u.withLeast(least).advance(u.is)
}

// furthest returns the server to promote in a group or shard, or what to wait for.
func (u run) furthest() (_ reportedInstance, waits string) {
	servers, late, all := u.instances(fleet.KindRedis)
	slices.SortStableFunc(servers, func(a, b reportedInstance) int { return cmp.Compare(u.rank(a.node), u.rank(b.node)) })
	var ready []reportedInstance
	var data []fleet.SiteData
	for _, s := range servers {
		if holds, _ := s.Site.Data(); holds != nil {
			ready, data = append(ready, s), append(data, *holds)
		} else if s.Unit.State == fleet.UnitActive {
			late = append(late, s.node)
		}
	}
	switch {
	case len(data) == 0:
		return reportedInstance{}, "waiting for a server to report its data; start one of the group's nodes at this site"
	case len(late) > 0 && u.since < serverTimeout:
		return reportedInstance{}, "waiting for " + late[0] + " to report its data"
	}
	best, least := site.Furthest(data), u.least()
	switch {
	case least.ReplID == "" && len(data) < all: // see resumeLost
		waits = "waiting for every server to report its data; to continue without the others, run redfleet site promote " + u.rec.Name + " again"
	case least.ReplID != "" && !data[best].Continues(least):
		waits = fmt.Sprintf("no reporting server has the confirmed data (offset %d), and %s is the most up to date "+
			"(offset %d): bring the missing server back, or run redfleet site promote %s again", least.Offset, ready[best].node, data[best].Offset, u.rec.Name)
	}
	return ready[best], waits
}

// rank breaks ties between servers with equal data; lower wins.
func (u run) rank(node string) int {
	switch g, _ := u.w.Spec.Spec.Group(u.rec.Name); {
	case u.w.Drained(node):
		return 2
	case g.Prefer == node, u.shard != nil && u.shard.Seats[0].Node == node: // the layout spreads the first members
		return 0
	}
	return 1
}

func (u run) start() (operation.Step, bool) {
	master := ""
	for _, shard := range u.shards() {
		var why string
		if master, why = shard.started(); why != "" {
			return shard.wait(why)
		}
	}
	lost := "any later writes at the other site were not replicated"
	if u.r.Site.Whole {
		lost = "nothing was lost"
	}
	switch {
	case u.rec.Cluster != nil:
		return u.finish(fleet.SiteActive, "every shard has a master; "+lost)
	case u.r.Site.Least.ReplID == "": // see resumeLost
		return u.finish(fleet.SiteActive, master+" is the master")
	}
	return u.finish(fleet.SiteActive, fmt.Sprintf("%s is the master, from offset %d; %s", master, u.r.Site.Least.Offset, lost))
}

// started returns the master of a group or shard, and what is left to wait for.
func (u run) started() (master, waits string) {
	servers, late, _ := u.instances(fleet.KindRedis)
	first := u.is.FirstOf(u.index)
	for _, s := range servers {
		switch {
		case s.Redis == nil:
		case s.Site.Detached:
			late = append(late, s.node)
		case s.Redis.Role == fleet.RoleMaster && (u.shard == nil || s.Redis.Cluster != nil && s.Redis.Cluster.OK):
			master = s.node
		}
		if s.node == first && s.Site.Waits != "" {
			waits = ": " + s.Site.Waits
		}
	}
	sentinels, _, all := u.instances(fleet.KindSentinel)
	sentinels = slices.DeleteFunc(sentinels, func(s reportedInstance) bool { return s.Sentinel == nil || s.Site.Detached })
	switch {
	case master == "":
		return "", "waiting for " + first + " to become master" + waits + "; to choose again, run redfleet site promote " + u.rec.Name
	case all > 0 && len(sentinels) < fleet.Majority(all):
		return master, "waiting for a majority of sentinels to start; start their nodes, or see redfleet status " + u.rec.Name
	case len(late) > 0 && u.since < serverTimeout:
		return master, "waiting for " + late[0] + " to replicate from " + master
	}
	return master, ""
}

// demote completes once one server of each shard replicates from the other site. The rest follow its lead.
func (u run) demote() (operation.Step, bool) {
	who := "every shard"
	for _, shard := range u.shards() {
		servers, _, _ := shard.instances(fleet.KindRedis)
		linked := slices.IndexFunc(servers, func(s reportedInstance) bool { return s.Site.Link })
		if linked < 0 {
			waits := ""
			if i := slices.IndexFunc(servers, func(s reportedInstance) bool { return s.Site.Waits != "" }); i >= 0 {
				waits = "; " + servers[i].node + ": " + servers[i].Site.Waits
			}
			return shard.wait("waiting for a server to replicate from the other site" + waits +
				"; check that the other site is active and reachable, or run redfleet site promote " + u.rec.Name)
		}
		if u.rec.Cluster == nil {
			who = servers[linked].node
		}
	}
	return u.finish(fleet.SiteStandby, who+" is replicating from the other site")
}
