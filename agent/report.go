package agent

import (
	"cmp"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/report"
	"github.com/redfleet/redfleet/agent/settings"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/systemd"
)

// rejoinedAfter is the uptime at which a sentinel's restart counts as complete. Peers reconnect
// after a second and their agents poll once a second, so earlier reports may predate the restart.
const rejoinedAfter = 3 * time.Second

// message is a text for a report, and its code if it has one.
type message struct {
	text string
	code fleet.Code
}

// publish passes the latest observations to the publisher and the role checks.
func (a *agent) publish(seen map[fleet.InstanceID]observe.Seen, plan converge.Outcome) {
	r := fleet.Report{
		Format: fleet.Format, Node: a.cfg.Node, Agent: a.node.Agent, Boot: a.boot, MachineID: a.outside.MachineID,
		Address: a.cfg.Address, Hostname: a.cfg.AnnounceHostname, HTTP: a.cfg.HTTP, FleetID: a.node.FleetID, Epoch: a.node.Epoch,
		Problem: a.problem.text, Code: a.problem.code, Zone: a.cfg.Zone, Labels: a.cfg.Labels, Priority: a.cfg.Priority,
		Version: a.version, Protocol: fleet.Protocol,
	}
	r.Cores, r.Memory = a.outside.Size.Cores, a.outside.Size.Memory
	r.Keys, r.OwnKey = a.key.Origins(), a.key.Node() != ""
	a.engines.AddTo(&r)
	r.DeletedBinary = a.binaries.Units()
	r.HTTPSIssuer = a.monitoring.HTTPSIssuer()
	r.SpareChecks = a.spareResults
	assigned := map[fleet.InstanceID]bool{}
	if a.goal != nil {
		r.Newer = a.secrets.Newer(a.goal)
		for _, g := range a.goal.Instances {
			assigned[g.ID] = true
			r.Instances = append(r.Instances, a.instanceReport(g, seen[g.ID], plan))
		}
	}
	a.notify.Status(report.StatusLine(r, len(assigned)))
	r.Instances = append(r.Instances, report.Leftovers(a.cfg.DataDir, a.cfg.Address, assigned)...)
	r.Foreign = a.unmanaged.NotAdopted(a.goal)
	a.monitoring.Update(a.goal, seen)
	a.probes.Update(a.goal, seen)
	a.pub.Offer(a.recovery())
	a.pub.Publish(r, a.roleChecks.Services(a.goal, seen, plan.Reasons))
}

func (a *agent) instanceReport(g fleet.InstanceGoal, s observe.Seen, plan converge.Outcome) fleet.InstanceReport {
	in := a.instances.Of(g.ID)
	failed, planned := in.failure.String(), message{plan.Reasons[g.ID], plan.Codes[g.ID]}
	if plan.Rules[g.ID] == fence.RuleNoMajority {
		planned.text += "; to override the rule " + fence.RuleNoMajority +
			", which can lose an unknown number of writes, see redfleet fence --help"
		planned.code = cmp.Or(planned.code, fence.CodeNoMajority)
	}
	reason := cmp.Or(message{text: failed}, message{text: s.Facts.Problem}, notServingReason(g, s), planned)
	r := fleet.InstanceReport{
		ID: g.ID, Group: g.Group, GroupID: s.Facts.Identity, Kind: g.Kind, Addr: g.Addr,
		State: converge.StateOf(g.Kind, s.Facts), Unit: s.Facts.Unit, SecretVersion: a.secrets.AppliedVersion(g, s.Facts),
		Reason: reason.text, Code: reason.code,
		Retired: converge.Retired(&g, s.Facts), ErrorReply: redis.ErrorReply(s.Err),
	}
	r.Shared, r.Site = s.Facts.Shared, report.Site(s, cmp.Or(failed, planned.text))
	r.Moved = g.Adopted != nil && s.Facts.Memory.Moved
	if s.Unmoved {
		r.Under, r.Movable = g.Adopted.Unit, true
	}
	r.Certificate = s.Facts.Certificate
	r.DeletedBinary = a.outside.Supervisor == nil && systemd.RunsDeletedBinary(r.Unit.PID) // a simulated PID is not of this host
	if s.Facts.Memory.Started && g.Synchronous == 0 && !r.AwaitsData() {                   // a new server has no copy to continue from
		r.Wait = s.Facts.Copies.Wait()
	}
	r.FellBehind = strings.Fields(s.Facts.Memory.FellBehind)
	r.Renumbers = g.Assigned == fleet.Running && s.Facts.Memory.Renumbering.Due()
	r.Stranger, r.Closure = s.Facts.Stranger, s.Facts.Memory.ClosureID
	r.ManualChanges, r.TLS = settings.DriftReport(g, s), report.TLS(g, s, failed)
	r.Failure = in.failure.reported()
	a.users.AddTo(&r)
	if r.State == fleet.Running {
		r.Reason, r.Code = s.Facts.Problem, "" // an unreadable file would block the next start
		if r.Reason == "" && planned.code == fleet.CodeAwaitsReplacement {
			r.Code = planned.code
		}
		if in.isolated() {
			r.Code = fence.CodeIsolated
		}
	}
	a.progress.AddTo(&r, s)
	switch {
	case s.Info != nil:
		r.Redis = report.Redis(s)
		r.Redis.AOFIncomplete = report.AOFIncomplete(g, s)
		if in.member != nil {
			r.Redis.InSync = in.member.Status().Report
		}
		r.Dataset = &fleet.Dataset{Present: keyCount(s) > 0, ReplID: s.Info.ReplID}
	case s.Sentinel != nil:
		rep := s.Sentinel.Report
		rep.Forgot, rep.Drift = s.Facts.Memory.Forgot, settings.SentinelDriftReport(g.Monitor, s.Sentinel.Master)
		rep.Change, rep.DownAfter = s.Facts.Memory.Change, fleet.Duration(s.Sentinel.Master.DownAfter)
		rep.Passive = converge.IsPassive(s.Facts)
		r.Sentinel = &rep
		if s.Sentinel.Uptime >= rejoinedAfter {
			rep.Restarted = s.Facts.Memory.Restarted
		}
	case g.Kind == fleet.KindRedis:
		data := s.Facts.Disk.Dataset
		r.Dataset = &data
	}
	return r
}

// notServingReason returns why a running process is not serving. It returns nothing if the directory
// belongs to another group, so that this root cause is reported instead.
func notServingReason(g fleet.InstanceGoal, s observe.Seen) message {
	var network net.Error
	switch {
	case s.Facts.Identity != "" && s.Facts.Identity != g.GroupID:
		return message{}
	case s.Info != nil && s.Info.Loading:
		return message{text: "it is loading its data"}
	case errors.As(s.Err, &network) && network.Timeout():
		return message{s.Answer, fleet.CodeTimeout}
	}
	return message{text: s.Answer}
}
