package assess

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// checkReports checks that every node is reporting, belongs to this fleet and is not ahead of
// Consul's records.
func (v *view) checkReports(f *finding) {
	f.want = "a live report for this fleet from each of " + strings.Join(v.nodes(), ", ")
	f.seen = text.Count(len(v.nodes()), "node") + " reporting"
	if v.rec != nil && v.fleetState.Control == nil {
		f.fail("Consul has no control record for the fleet")
	}
	for _, node := range v.nodes() {
		here := v.instancesOn(node)
		f.relyOn(here...)
		if problem := v.reportProblem(here[0]); problem != "" {
			f.fail(node+":", problem)
			continue
		}
		for _, m := range here {
			if m.inst != nil && v.rec != nil && m.inst.GroupID != "" && m.inst.GroupID != v.rec.ID {
				f.fail(fmt.Sprintf("%s: %s has group ID %s, but Consul's record has %s",
					node, m.id, m.inst.GroupID, v.rec.ID))
			}
		}
	}
}

// reportProblem describes the problem with a node's report, if any.
func (v *view) reportProblem(m *member) string {
	r := m.rec.Report
	age := v.fleetState.Now.Sub(r.At)
	switch {
	case !m.found:
		return "no agent has reported"
	case m.rec.Problem != "":
		return "its report cannot be read: " + m.rec.Problem
	case !m.rec.Alive:
		return "its agent is offline; the last report is " + ago(age)
	case m.silence != "":
		return m.whyAgentOffline() + "; the last report is " + ago(age)
	case r.Problem != "":
		return r.Problem
	case age > fleet.OldestReport:
		return "its agent is connected, but its report is " + ago(age) + "; check the agent and the clocks"
	case -age > fleet.ClockAhead:
		return "its clock is " + formatSeconds(-age) + " ahead of this host's"
	}
	return v.fleetProblem(r)
}

func (v *view) fleetProblem(r fleet.Report) string {
	control := v.fleetState.Control
	switch {
	case control == nil:
		return ""
	case r.FleetID == "" && v.rec != nil:
		return "its agent has not accepted a goal from this fleet yet"
	case r.FleetID != "" && r.FleetID != control.FleetID:
		return fmt.Sprintf("it belongs to fleet %s, but Consul's records belong to fleet %s", r.FleetID, control.FleetID)
	case r.Epoch > control.Committed:
		return fmt.Sprintf("its goal is at epoch %d, but Consul's records end at epoch %d: Consul was restored from an older snapshot", r.Epoch, control.Committed)
	}
	return ""
}

// checkInstances checks that every server and sentinel is running.
func (v *view) checkInstances(f *finding) {
	all := slices.Concat(v.servers, v.sentinels)
	f.want = "every server and sentinel is running"
	f.seen = fmt.Sprintf("%s running", text.Count(len(all), "instance"))
	for _, m := range all {
		f.relyOn(m)
		switch {
		case v.nodeLostEntirely(m):
			if here := v.instancesOn(m.node); m == here[0] {
				f.fail(fmt.Sprintf("%s (%d instances) %s", m.node, len(here), m.whyDown()))
			}
		case !m.up:
			f.fail(fmt.Sprintf("%s on %s %s", m.id, m.node, m.whyDown()))
		case m.inst.Unit.Stopping:
			f.fail(fmt.Sprintf("%s on %s is stopping but has not exited%s", m.id, m.node, reasonSuffix(m.whyNotStopped())))
		case m.inst.Reason != "":
			f.fail(fmt.Sprintf("%s on %s is not managed by its agent%s", m.id, m.node, reasonSuffix(m.inst.Reason)))
		}
	}
}

// whyNotStopped explains a stalled shutdown: Redis refuses to exit while it cannot persist its data
// (hazard D2).
func (m *member) whyNotStopped() string {
	r := m.inst.Redis
	switch {
	case r != nil && r.AOFError:
		return "it cannot save its data: " + diskAdvice
	case r != nil && r.SaveError:
		return "it cannot save its data: " + saveAdvice
	case m.inst.Progress != nil:
		return "it is " + m.inst.Progress.String()
	}
	return ""
}

// whyDown returns a phrase such as "is not reported" for an instance that is not up.
func (m *member) whyDown() string {
	switch {
	case m.reply.code == "LOADING":
		return "is " + m.loadProgress()
	case m.reply.code != "":
		return "answers " + m.reply.code + reasonSuffix(m.reply.why)
	case m.unknown && m.rec.Alive:
		return "is in an unknown state (" + m.gone + ")"
	case m.gone != "":
		return "is considered down (" + m.gone + ")"
	case m.inst == nil:
		return "is missing from its agent's report"
	case m.inst.State == fleet.Running:
		return "is not responding" + reasonSuffix(m.inst.Reason)
	}
	return "is " + string(m.inst.State) + reasonSuffix(m.inst.Reason)
}

func reasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + reason + ")"
}

// roleTags are the tags by which a client finds an instance.
var roleTags = [...]string{"master", "replica", "sentinel"}

// checkServices checks that the Consul catalog matches the instances.
func (v *view) checkServices(f *finding) {
	f.want = "every instance is registered once as " + v.g.Service + ", with its role as a tag and passing health checks"
	all := slices.Concat(v.servers, v.sentinels)
	f.seen = text.Count(len(all), "entry") + " correct"
	f.relyOn(all...)
	entries := slices.DeleteFunc(slices.Clone(v.fleetState.Services), func(e fleet.ServiceEntry) bool { return e.Service != v.g.Service })
	for _, m := range all {
		own := slices.DeleteFunc(slices.Clone(entries), func(e fleet.ServiceEntry) bool { return !m.hasAddress(e.Addr) })
		entries = slices.DeleteFunc(entries, func(e fleet.ServiceEntry) bool { return m.hasAddress(e.Addr) })
		if m.up {
			checkEntry(f, m, v.roleTag(m), own)
		} else if slices.ContainsFunc(own, func(e fleet.ServiceEntry) bool { return e.Passing }) {
			f.fail(string(m.id), "on", m.node, "is not serving, but its Consul health check passes")
		} else if m.unknown && len(own) > 0 {
			f.fail(string(m.id), "on", m.node, "is critical in Consul")
		}
	}
	for _, e := range entries {
		// A failing entry receives no clients, and remains for days if its node left without
		// deregistering.
		if e.Passing {
			f.fail(fmt.Sprintf("Consul service %s at %s does not belong to the group", e.ID, e.Addr))
		}
	}
}

// hasAddress reports whether a catalog address refers to m. The catalog may have the node's address
// even if the group announces host names.
func (m *member) hasAddress(addr fleet.Addr) bool {
	return addr == m.addr || addr == (fleet.Addr{Host: m.rec.Report.Address, Port: m.addr.Port})
}

// roleTag returns the expected tag of a running instance. If the master is known, no other server
// should be tagged "master".
func (v *view) roleTag(m *member) string {
	switch {
	case m.kind == fleet.KindSentinel:
		return string(fleet.KindSentinel)
	case v.master == nil:
		return string(m.inst.Redis.Role)
	case m == v.master:
		return string(fleet.RoleMaster)
	}
	return string(fleet.RoleReplica)
}

func checkEntry(f *finding, m *member, want string, own []fleet.ServiceEntry) {
	label := string(m.id) + " on " + m.node
	switch {
	case len(own) == 0:
		f.fail(label, "is not registered in Consul")
		return
	case len(own) > 1:
		f.fail(label, "is registered in Consul", fmt.Sprint(len(own)), "times")
		return
	}
	var tags []string
	for _, t := range roleTags {
		if slices.Contains(own[0].Tags, t) {
			tags = append(tags, t)
		}
	}
	if !slices.Equal(tags, []string{want}) {
		f.fail(label, "is tagged", orNothing(strings.Join(tags, " and "))+",", "not", want)
	}
	if !own[0].Passing {
		f.fail(label, "is critical in Consul")
	}
}

func orNothing(s string) string {
	if s == "" {
		return "with no role"
	}
	return s
}
