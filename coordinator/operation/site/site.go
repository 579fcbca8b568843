// Package site implements site promotion and demotion. It only advances the state in the
// group's record; the agents act on each state (see internal/ha/site).
package site

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// serverTimeout is how long a phase waits for nonessential servers.
const serverTimeout = 10 * time.Second

// Kind returns the site operation, whose phases are the site states.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationSite, Next: next, Own: resumeLost, Inherits: true, KeepsSpec: true,
		Phases: []fleet.OperationPhase{phase(fleet.SiteClaiming), phase(fleet.SiteChoosing), phase(fleet.SiteStarting), phase(fleet.SiteDemoting)},
		Describe: func(op fleet.Operation) string {
			what := map[fleet.SiteState]string{fleet.SiteClaiming: "site promotion of ", fleet.SiteDemoting: "site demotion of "}[op.Site.To.State]
			return cmp.Or(what, "site switch of ") + strings.Join(op.Groups, ", ")
		},
	}
}

func phase(s fleet.SiteState) fleet.OperationPhase { return fleet.OperationPhase(s) }

// resumeLost continues a promotion or demotion whose operation Consul has lost. Otherwise neither site would get a master, or
// a standby would permanently accept a full sync from a site that has lost its data. It never assumes --accept-loss.
func resumeLost(state fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range state.Spec.Spec.Groups {
		if g.Site == nil {
			continue
		}
		is := state.Site(g.Name)
		open := func(op fleet.Operation) bool {
			return op.Kind.SwitchesSite() && slices.Contains(op.Groups, g.Name)
		}
		if is == nil || !slices.Contains(Kind().Phases, phase(is.State)) || slices.ContainsFunc(operation.Open(state), open) {
			continue
		}
		op := operation.New(o.ID(), "coordinator", state.Now, state.Groups[g.Name].SiteOperationKind(), []string{g.Name})
		op.Site.From = is.Site
		op.Site.To = is.Site
		if is.State.Owns() {
			op.Site.To.State = fleet.SiteClaiming
		}
		s, due := operation.Advance(state, op, phase(is.State), "")
		s.Events = []fleet.Event{operation.Event(state, g.Name, op, "operation "+op.ID+" continues the site switch of group "+g.Name, "Consul has lost the operation that started it")}
		return s, due
	}
	return operation.Step{}, false
}

// run is an operation with its group's current state.
type run struct {
	state fleet.State
	op    fleet.Operation
	rec   fleet.Group
	is    fleet.Site
	since time.Duration
	// shard, at index in a cluster's layout, limits the run to its servers.
	shard *fleet.Shard
	index int
}

func next(state fleet.State, op fleet.Operation, _ operation.Options) (operation.Step, bool) {
	if len(op.Groups) != 1 || state.Site(op.Groups[0]) == nil {
		return operation.Finish(state, op, true, "the group does not exist or has no second site")
	}
	ru := run{state: state, op: op, rec: state.Groups[op.Groups[0]], is: state.Site(op.Groups[0]).Site, since: state.Now.Sub(op.Since)}
	removal, leaves := plan.Leaving(state)[ru.rec.Name]
	switch {
	case leaves && op.Phase == fleet.OperationPending: // a promotion would stop the other site, and leave the group without a master
		return operation.Finish(state, op, true, "operation "+removal.ID+" is removing the group; nothing was changed")
	case leaves:
		return operation.Wait(op, "waiting for operation "+removal.ID+", which is removing the group")
	case op.Phase == fleet.OperationPending && ru.is != op.Site.From:
		return operation.Finish(state, op, true, fmt.Sprintf("the group is now %s at epoch %d; nothing was changed", ru.is.State, ru.is.Epoch))
	case op.Phase == fleet.OperationPending:
		return ru.advance(op.Site.To)
	case ru.is.Turn != op.Site.To.Turn:
		return operation.Finish(state, op, true, "a later promote or demote has taken over")
	}
	switch ru.is.State {
	case fleet.SiteClaiming:
		return ru.claim()
	case fleet.SiteChoosing:
		return ru.choose()
	case fleet.SiteStarting:
		return ru.start()
	case fleet.SiteDemoting:
		return ru.demote()
	case fleet.SiteActive, fleet.SiteStandby: // a Consul restore revived the completed operation
		return ru.finish(ru.is.State, "the group is "+string(ru.is.State))
	default:
		return operation.Finish(state, op, true, fmt.Sprintf("the group is now %s at epoch %d", ru.is.State, ru.is.Epoch))
	}
}

func (ru run) advance(to fleet.Site) (operation.Step, bool) {
	s, due := operation.Advance(ru.state, ru.op, phase(to.State), "")
	return ru.with(s, to, "requested by an operator: operation "+ru.op.ID), due
}

func (ru run) finish(state fleet.SiteState, outcome string) (operation.Step, bool) {
	s, due := operation.Finish(ru.state, ru.op, false, outcome)
	return ru.with(s, fleet.Site{Epoch: ru.is.Epoch, Turn: ru.is.Turn, State: state}, outcome), due
}

func (ru run) with(s operation.Step, to fleet.Site, why string) operation.Step {
	ru.rec.Site = to
	s.Groups = []fleet.Group{ru.rec}
	s.Events = []fleet.Event{operation.Event(ru.state, ru.rec.Name, ru.op, fmt.Sprintf("group %s is %s at site epoch %d", ru.rec.Name, to.State, to.Epoch), why)}
	return s
}

// reportedInstance is an instance that has reported the current site state.
type reportedInstance struct {
	node string
	*fleet.InstanceReport
}

// instances returns the instances of a kind that have reported the current state, the online nodes
// that have not, and the total.
func (ru run) instances(kind fleet.Kind) (have []reportedInstance, late []string, all int) {
	for _, m := range health.Members(ru.state, ru.rec.Name) {
		if m.Goal.Kind != kind || !ru.covers(m.Goal) {
			continue
		}
		all++
		switch {
		case !m.Online():
		case m.Last.Site != nil && m.Last.Site.Site == ru.is:
			have = append(have, reportedInstance{m.Node, m.Last})
		default:
			late = append(late, m.Node)
		}
	}
	return have, late, all
}

func (ru run) claim() (operation.Step, bool) {
	var least []fleet.SiteData
	whole, reached := true, false
	for _, shard := range ru.shards() {
		servers, _, _ := shard.instances(fleet.KindRedis)
		data, found := shard.least(), false
		reached = reached || len(servers) == 0
		for _, i := range servers {
			reached = reached || i.Site.Reached > 0
			if holds, final := i.Site.Data(); final && holds != nil {
				data, found = *holds, true
			}
		}
		least, whole = append(least, data), whole && found
	}
	ru.op.Site.Whole = ru.op.Site.Whole || whole
	switch {
	case ru.op.Site.Whole:
	case !ru.op.Site.Loss:
		return operation.Wait(ru.op, "waiting for the other site's master to stop and its last writes to arrive; to continue without "+
			"them, which loses every write that has not arrived: redfleet site promote "+ru.rec.Name+" --accept-loss")
	case reached && ru.since < site.LastWritesTimeout:
		return operation.Wait(ru.op, "waiting briefly for the other site's last writes")
	}
	ru.is.State = fleet.SiteChoosing
	return ru.withLeast(least).advance(ru.is)
}

func (ru run) choose() (operation.Step, bool) {
	var nodes, slots []string
	var least []fleet.SiteData
	for _, shard := range ru.shards() {
		best, why := shard.furthest()
		if why != "" {
			return shard.wait(why)
		}
		holds, _ := best.Site.Data()
		if nodes, least = append(nodes, best.node), append(least, *holds); best.Site.Shard != nil {
			slots = append(slots, best.Site.Shard.Slots)
		}
	}
	if err := site.CheckSlots(slots); ru.rec.Cluster != nil && err != nil {
		return operation.Wait(ru.op, err.Error()+": bring the missing servers back, or promote the other site")
	}
	ru.is.State, ru.is.First = fleet.SiteStarting, strings.Join(nodes, ",")
	return ru.withLeast(least).advance(ru.is)
}

// furthest returns the server to promote in a group or shard, or what to wait for.
func (ru run) furthest() (_ reportedInstance, waits string) {
	servers, late, all := ru.instances(fleet.KindRedis)
	slices.SortStableFunc(servers, func(a, b reportedInstance) int { return cmp.Compare(ru.rank(a.node), ru.rank(b.node)) })
	var ready []reportedInstance
	var data []fleet.SiteData
	for _, i := range servers {
		if holds, _ := i.Site.Data(); holds != nil {
			ready, data = append(ready, i), append(data, *holds)
		} else if i.Unit.State == fleet.UnitActive {
			late = append(late, i.node)
		}
	}
	switch {
	case len(data) == 0:
		return reportedInstance{}, "waiting for a server to report its data; start one of the group's nodes at this site"
	case len(late) > 0 && ru.since < serverTimeout:
		return reportedInstance{}, "waiting for " + late[0] + " to report its data"
	}
	best, least := site.Furthest(data), ru.least()
	switch {
	case least.ReplID == "" && len(data) < all: // see resumeLost
		waits = "waiting for every server to report its data; to continue without the others, run redfleet site promote " +
			ru.rec.Name + " again" + describeLoss(ready[best].node, data[best])
	case least.ReplID != "" && !data[best].Continues(least):
		waits = fmt.Sprintf("no reporting server has the confirmed data (offset %d), and %s is the most up to date "+
			"(offset %d): bring the missing server back, or run redfleet site promote %s again",
			least.Offset, ready[best].node, data[best].Offset, ru.rec.Name) + describeLoss(ready[best].node, data[best])
	}
	return ready[best], waits
}

// describeLoss follows the advice to promote a site with the data on node, although other servers have not reported.
func describeLoss(node string, data fleet.SiteData) string {
	if data.Keys == 0 {
		return ", which loses every key, because the copy on " + node + " is empty"
	}
	return ", which loses any writes that only the missing servers have (the amount is unknown)"
}

// rank breaks ties between servers with equal data; lower wins.
func (ru run) rank(node string) int {
	switch g, _ := ru.state.Spec.Spec.Group(ru.rec.Name); {
	case ru.state.Drained(node):
		return 2
	case g.Prefer == node, ru.shard != nil && ru.shard.Members[0].Node == node: // the layout spreads the first members
		return 0
	}
	return 1
}

func (ru run) start() (operation.Step, bool) {
	master := ""
	for _, shard := range ru.shards() {
		var why string
		if master, why = shard.started(); why != "" {
			return shard.wait(why)
		}
	}
	lost := "any later writes at the other site were not replicated"
	if ru.op.Site.Whole {
		lost = "nothing was lost"
	}
	switch {
	case ru.rec.Cluster != nil:
		return ru.finish(fleet.SiteActive, "every shard has a master; "+lost)
	case ru.op.Site.Least.ReplID == "": // see resumeLost
		return ru.finish(fleet.SiteActive, master+" is the master")
	}
	return ru.finish(fleet.SiteActive, fmt.Sprintf("%s is the master, from offset %d; %s", master, ru.op.Site.Least.Offset, lost))
}

// started returns the master of a group or shard, and what is left to wait for.
func (ru run) started() (master, waits string) {
	servers, late, _ := ru.instances(fleet.KindRedis)
	first := ru.is.FirstOf(ru.index)
	for _, i := range servers {
		switch {
		case i.Redis == nil:
		case i.Site.Detached:
			late = append(late, i.node)
		case i.Redis.Role == fleet.RoleMaster && (ru.shard == nil || i.Redis.Cluster != nil && i.Redis.Cluster.OK):
			master = i.node
		}
		if i.node == first && i.Site.Waits != "" {
			waits = ": " + i.Site.Waits
		}
	}
	sentinels, _, all := ru.instances(fleet.KindSentinel)
	sentinels = slices.DeleteFunc(sentinels, func(i reportedInstance) bool { return i.Sentinel == nil || i.Site.Detached })
	switch {
	case master == "":
		return "", "waiting for " + first + " to become master" + waits + "; to choose again, run redfleet site promote " + ru.rec.Name
	case all > 0 && len(sentinels) < fleet.Majority(all):
		return master, "waiting for a majority of sentinels to start; start their nodes, or see redfleet status " + ru.rec.Name
	case len(late) > 0 && ru.since < serverTimeout:
		return master, "waiting for " + late[0] + " to replicate from " + master
	}
	return master, ""
}

// demote completes once one server of each shard replicates from the other site. The rest follow its lead.
func (ru run) demote() (operation.Step, bool) {
	who := "every shard"
	for _, shard := range ru.shards() {
		servers, _, _ := shard.instances(fleet.KindRedis)
		linked := slices.IndexFunc(servers, func(instance reportedInstance) bool { return instance.Site.Link })
		if linked < 0 {
			waits := ""
			if i := slices.IndexFunc(servers, func(instance reportedInstance) bool { return instance.Site.Waits != "" }); i >= 0 {
				waits = "; " + servers[i].node + ": " + servers[i].Site.Waits
			}
			return shard.wait("waiting for a server to replicate from the other site" + waits +
				"; check that the other site is active and reachable, or run redfleet site promote " + ru.rec.Name)
		}
		if ru.rec.Cluster == nil {
			who = servers[linked].node
		}
	}
	return ru.finish(fleet.SiteStandby, who+" is replicating from the other site")
}
