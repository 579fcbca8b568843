package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// preference describes where the master belongs and when it returns, or returns nil without preferred_master. a must
// be complete otherwise.
func preference(state fleet.State, g fleet.GroupSpec, a fleet.Assessment) *fleet.Preference {
	spec := g.PreferredMaster
	if !spec.IsSet() {
		return nil
	}
	p := &fleet.Preference{Nodes: append([]string{}, state.PreferredNodes(g)...), Zone: spec.Zone}
	if a.Master == nil || state.Site(g.Name).Dormant() || slices.Contains(p.Nodes, a.Master.Node) {
		return p
	}
	stored := state.Groups[g.Name].Return.Observe(spec, a.Master.Node, true, state.Now)
	p.Away = true
	p.Summary = fmt.Sprintf("the master is on %s, but %s is preferred; ", a.Master.Node, spec.Place())
	if stored.Chosen == a.Master.Node {
		p.ChosenBy = cmp.Or(stored.ChosenBy, "an operator")
		p.Summary += fmt.Sprintf("it stays there because %s chose it with failover --to. To let it return, run: "+
			"redfleet failover %s --release", p.ChosenBy, g.Name)
		return p
	}
	p.ReturnAt, p.Failure = stored.Due(spec).UTC(), stored.Failure
	open := fleet.OpenOperations(state, g.Name, fleet.OperationFailover)
	if len(open) > 0 && open[0].Code == fleet.CodeMasterReturn {
		p.Returning, p.Target = true, open[0].To
	} else if p.Blocked = whyNoReturn(state, g, a); p.Blocked == "" {
		p.Target, p.Blocked = returnTarget(state, a, p.Nodes)
	}
	p.Summary += describeReturn(*p, stored.Attempts, state.Now)
	return p
}

func describeReturn(p fleet.Preference, attempts int, now time.Time) string {
	if p.Returning {
		return "it is returning to " + p.Target
	}
	when := "now"
	if now.Before(p.ReturnAt) {
		when = "at " + p.ReturnAt.Format(time.TimeOnly+" MST")
	}
	text := "it returns to " + p.Target + " " + when
	if p.Blocked != "" {
		text = "it cannot return because " + p.Blocked
	}
	switch {
	case !now.Before(p.ReturnAt), len(p.Nodes) == 0:
		return text
	case p.Blocked != "":
		text += ". Its wait ends " + when
	}
	switch {
	case p.Failure != "":
		text += ". The last attempt failed: " + p.Failure
	case attempts > 0:
		text += ". The wait is longer because the last return did not last"
	}
	return text
}

// whyNoReturn returns what in the group prevents a return to any node, or "".
func whyNoReturn(state fleet.State, g fleet.GroupSpec, a fleet.Assessment) string {
	var open []string
	for id, op := range state.Operations {
		onMember := len(op.Groups) == 0 && slices.Contains(g.AllNodes(), op.Node)
		if op.Phase != fleet.OperationDone && (slices.Contains(op.Groups, g.Name) || op.Into == g.Name || onMember) {
			open = append(open, id)
		}
	}
	failing := slices.IndexFunc(a.Checks, func(c fleet.Check) bool { return !c.OK })
	switch engines := Engines(switchover.Instances(state, g.Name, fleet.KindRedis)); {
	case state.Leader != nil && *state.Leader == "":
		return "no coordinator is leader"
	case len(open) > 0:
		return "operation " + slices.Min(open) + " is open"
	case len(a.Drained) > 0:
		return a.Drained[0] + " is drained"
	case failing >= 0:
		return "the group is not healthy (check " + a.Checks[failing].Name + " is failing)"
	case a.State != fleet.GroupServing:
		return "the group is " + string(a.State)
	case len(engines) > 1:
		return "the servers run different engine versions (" + strings.Join(engines, ", ") + ")"
	}
	return ""
}

// returnTarget returns the first of the preferred nodes that can become the master, or else why the first cannot.
func returnTarget(state fleet.State, a fleet.Assessment, preferred []string) (node, whyNone string) {
	for _, node := range preferred {
		why := WhyNotSuccessor(state, a, node)
		if why == "" {
			return node, ""
		}
		whyNone = cmp.Or(whyNone, why)
	}
	return "", cmp.Or(whyNone, "the group has no server there")
}

// WhyNotSuccessor returns why the coordinator should not choose the replica on a node as the next master, or "". It is
// stricter than the check of an operator's target.
func WhyNotSuccessor(state fleet.State, a fleet.Assessment, node string) string {
	if why := switchover.WhyNotTarget(state, a, node); why != "" {
		return why
	}
	report := state.Reports[node].Report
	server := report.Instance(state.InstanceGoal(node, a.Name, fleet.KindRedis).ID)
	slow := state.LastSlowDiskSwitchover(a.Name)
	// Until then, no automatic switchover could leave that disk again.
	slowUntil := slow.Since.Add(fleet.SlowDiskInterval)
	switch {
	case state.IsCordoned(node):
		return "the node of " + node + " is cordoned"
	case server.Unit.Stopping:
		return "the server on " + node + " is stopping"
	case server.Redis.AOFIncomplete:
		return "the server on " + node + " has no complete append-only file yet"
	case a.InSync != nil && (!slices.Contains(a.InSync.Members, node) || slices.Contains(a.InSync.Slow, node)):
		return "the server on " + node + " is not in the in-sync set"
	case slow.Node == node && state.Now.Before(slowUntil):
		return fmt.Sprintf("%s had a slow disk, and is avoided until %s", node, slowUntil.UTC().Format(time.TimeOnly+" MST"))
	}
	return ""
}

// Engines returns the distinct engines and versions that the servers report, sorted.
func Engines(servers []switchover.Instance) (engines []string) {
	for _, i := range servers {
		if i.Redis != nil {
			engines = append(engines, fleet.EngineReport{Name: i.Goal.Engine, Version: i.Redis.Version}.String())
		}
	}
	slices.Sort(engines)
	return slices.Compact(engines)
}
