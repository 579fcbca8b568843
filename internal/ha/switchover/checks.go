package switchover

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// This file has the checks of a Sentinel group's switchover, in the order in which they apply:
//
//  1. WhyNotTarget, when a switchover to a given node is requested, and while the sentinels learn to prefer that node.
//  2. Check, or CheckShard for a drill of a cluster, once the fleet's lock is held.
//  3. WhyNotReady, until writes are paused.
//  4. whyAbort and whyBehind, from then until the failover is requested.

// WhyNotTarget returns why a node cannot be a switchover's target, or "" if it can or already has the
// master.
func WhyNotTarget(state fleet.State, a fleet.Assessment, to string) string {
	group := a.Name
	servers := Instances(state, group, fleet.KindRedis)
	i := slices.IndexFunc(servers, func(instance Instance) bool { return instance.Node == to })
	switch {
	case i < 0:
		return fmt.Sprintf("group %s has no server on %s", group, to)
	case a.Master == nil:
		return "the group has no known master (" + a.Reason + ")"
	case a.Master.Node == to:
		return ""
	case a.Quorum == nil:
		return fmt.Sprintf("group %s has no sentinels to promote a replica", group)
	case state.Drained(to):
		return fmt.Sprintf("%s is drained; run redfleet undrain %[1]s first", to)
	case servers[i].Redis == nil:
		return fmt.Sprintf("the server on %s is not running, or its agent is not reporting; see: redfleet status %s", to, group)
	case !servers[i].Promotable(a):
		return fmt.Sprintf("the server on %s is not in sync with its master, or still has replica-priority 0; see: redfleet status %s", to, group)
	}
	return whyNotPreferred(servers, servers[i], a)
}

// Readiness is the observed state that determines whether a switchover or drill may start.
type Readiness struct {
	Verdict   fleetstatus.Verdict
	Sentinels []Sentinel
	// OpenOperations lists the unfinished operations.
	OpenOperations []string
	// Claim describes the failover claim that an agent holds on the group, if any.
	Claim string
}

// Reasons for refusing a switchover or drill, in addition to the checks of redfleet verify.
const (
	ReasonMajority      = "majority"
	ReasonTilt          = "tilt"
	ReasonReplica       = "replica"
	ReasonOpenOperation = "request"
	ReasonClaim         = "claim"
	ReasonMaster        = "master"
	ReasonDownAfter     = "hold"
)

// Refusal is one failed precondition.
type Refusal struct {
	Name string `json:"name"`
	Why  string `json:"why"`
	// Forced is set if the operator overrode the refusal.
	Forced bool `json:"forced,omitempty"`
}

// Decision is the decision on whether a switchover or drill may start.
type Decision struct {
	// Master is the master that the sentinels agree on.
	Master fleet.Member
	// Ask is the only sentinel to request the failover from (hazard S18).
	Ask      fleet.Member
	Refusals []Refusal
}

// Refused returns the refusals that were not overridden.
func (j Decision) Refused() []Refusal {
	return slices.DeleteFunc(slices.Clone(j.Refusals), func(r Refusal) bool { return r.Forced })
}

// Forceable reports whether an operator may override a refusal, such as a failed check of redfleet
// verify. The Reason constants cannot be overridden: a failover needs a majority, a master and a
// promotable replica, must not be requested in TILT (hazard S16), and must be able to pause writes
// if it is planned (S13).
func Forceable(name string) bool {
	return !slices.Contains([]string{ReasonMajority, ReasonTilt, ReasonReplica, ReasonOpenOperation, ReasonClaim, ReasonMaster, ReasonDownAfter}, name)
}

// Check checks the preconditions: all checks pass, a majority of sentinels agree on the
// master, none of those is in TILT, and the chosen sentinel has a replica to promote (hazards S6,
// S16, S18).
func Check(t Target, r Readiness, force []string) Decision {
	var j Decision
	refuse := func(name, format string, args ...any) {
		j.Refusals = append(j.Refusals, Refusal{Name: name, Why: fmt.Sprintf(format, args...),
			Forced: Forceable(name) && slices.Contains(force, name)})
	}
	for _, c := range r.Verdict.Failed() {
		refuse(c.Name, "%s; expected: %s", c.Seen, c.Want)
	}
	if len(r.OpenOperations) > 0 {
		refuse(ReasonOpenOperation, "still in progress: %s", strings.Join(r.OpenOperations, ", "))
	}
	if r.Claim != "" {
		refuse(ReasonClaim, "%s; two concurrent failover requests would create two masters", r.Claim)
	}
	if !t.Crash && t.DownAfter < ShortestDownAfter {
		refuse(ReasonDownAfter, "down_after is %s; below %s, writes cannot be paused long enough for Sentinel to fail over",
			t.DownAfter, ShortestDownAfter)
	}
	agreeing := largestAgreeing(r.Sentinels)
	if len(agreeing) < t.Majority() {
		refuse(ReasonMajority, "%d of %d sentinels respond and agree on a healthy master, but %d are needed: %s",
			len(agreeing), len(t.Sentinels), t.Majority(), describeViews(r.Sentinels))
		return j
	}
	if tilted := inTilt(agreeing); len(tilted) > 0 {
		refuse(ReasonTilt, "the sentinel on %s is in TILT mode until 30 s after its last stall; wait for it to recover", strings.Join(tilted, ", "))
	}
	master := agreeing[0].Names
	j.Master = fleet.Member{Node: t.NodeOf(master), Addr: master}
	if j.Master.Node == "" {
		refuse(ReasonMaster, "the sentinels report master %s, which is not a server of the group", master)
	}
	for _, final := range t.NoReturn {
		if final.Node == j.Master.Node {
			refuse(fleet.ForceNoReturn, "%s", final.Why)
		}
	}
	// Prefer the last sentinel: the failover leader is the last to report the new master, and most
	// clients query the first in their list. Avoid the master's node if possible, since it may go
	// down.
	for _, s := range agreeing {
		if canPromote(s) && (s.Node != j.Master.Node || j.Ask.Node == "") {
			j.Ask = s.Member()
		}
	}
	if j.Ask.Node == "" {
		refuse(ReasonReplica, "no sentinel sees a promotable replica")
	}
	return j
}

// CheckShard is like Check for a shard: all checks must pass, a majority of instances must agree on
// the master, and that master must have a replica.
func CheckShard(t Target, r Readiness, views []nodesconf.View, force []string) (j Decision) {
	for _, c := range r.Verdict.Failed() {
		j.Refusals = append(j.Refusals, Refusal{Name: c.Name, Why: c.Seen + "; expected: " + c.Want, Forced: slices.Contains(force, c.Name)})
	}
	if len(r.OpenOperations) > 0 {
		j.Refusals = append(j.Refusals, Refusal{Name: ReasonOpenOperation, Why: "still in progress: " + strings.Join(r.OpenOperations, ", ")})
	}
	master, is := ShardMaster(t, views)
	if !is {
		j.Refusals = append(j.Refusals, Refusal{Name: ReasonMaster, Why: "no majority of instances agrees on the shard's master; check " +
			"that this host can reach them"})
		return j
	}
	j.Master = t.Servers[slices.IndexFunc(t.Servers, func(m fleet.Member) bool { return m.Addr == master })]
	if !slices.ContainsFunc(views, func(v nodesconf.View) bool { return v.Self().Follows == j.Master.ID }) {
		j.Refusals = append(j.Refusals, Refusal{Name: ReasonReplica, Why: "the shard has no reachable replica"})
	}
	return j
}

// BlockingOperations returns the open operations that block a switchover or drill. Pending and long-running
// operations do not block a switchover, because they may be waiting for one, for example to remove
// the master's node. Other switchovers are serialized by the lock.
func BlockingOperations(t Target, open []fleet.Operation) (out []fleet.Operation) {
	for _, op := range open {
		waits := op.Phase == fleet.OperationPending || op.IsLongRunning()
		if slices.Contains(op.Groups, t.Group) && op.Kind != fleet.OperationFailover && (t.Crash || !waits) {
			out = append(out, op)
		}
	}
	return out
}

// WhyNotReady returns a reason not to pause writes yet, or "". For example, a disconnected promotable
// replica could not catch up within the pause.
func WhyNotReady(p Params, f Facts) string {
	p.ReplID, p.Offset = f.server(p.Master.Addr).ReplID, 0
	for _, s := range f.Servers {
		if s.Error != "" || s.Role != fleet.RoleReplica || s.Priority == 0 {
			continue
		}
		if !s.LinkUp {
			return fmt.Sprintf("the replica on %s has no link to its master", s.Node)
		}
		for _, other := range f.Sentinels {
			if other.Addr != p.Ask.Addr && slices.Contains(other.WouldDemote, s.Addr) {
				return fmt.Sprintf("the sentinel on %s does not know yet that the server on %s is a replica", other.Node, s.Node)
			}
		}
	}
	return whyBehind(p, f)
}

// whyAbort returns a reason not to request the failover, or "".
func whyAbort(p Params, f Facts) string {
	m, ask := f.server(p.Master.Addr), f.sentinel(p.Ask.Addr)
	switch {
	case f.Stop:
		return "the switchover was cancelled"
	case m.Error == "" && (m.Role != fleet.RoleMaster || m.ReplID != p.ReplID):
		return fmt.Sprintf("the server on %s is no longer the master, or its replication ID changed", p.Master.Node)
	case f.Late && f.Since >= CatchUp(p.DownAfter): // until then there is time to retry
		return "this process stalled just before requesting the failover, and the master may have changed since"
	case f.Left < Pause(p.DownAfter)/2:
		return "the write pause has expired or is about to expire"
	case ask.Tilt:
		return fmt.Sprintf("the sentinel on %s is in TILT", p.Ask.Node)
	}
	for _, s := range f.Servers {
		if s.Addr != p.Master.Addr && s.Role == fleet.RoleMaster {
			return fmt.Sprintf("the server on %s also reports the master role", s.Node)
		}
	}
	for _, s := range f.Sentinels {
		if s.Error == "" && (s.Names != p.Master.Addr || s.Flags != "master") {
			return fmt.Sprintf("the sentinel on %s reports master %s (%s)", s.Node, s.Names, s.Flags)
		}
	}
	for _, r := range ask.Entries {
		if r.Promotable && f.server(r.Addr).Node == "" {
			return fmt.Sprintf("the sentinel on %s could promote %s, which is not a server of the group", p.Ask.Node, r.Addr)
		}
	}
	return ""
}

// whyBehind describes what the request is waiting for: a response, or a promotable replica that lacks
// acknowledged writes. All such replicas must catch up, because Sentinel chooses by offsets up to
// 10 s old. A replica with priority 0 or without a response is ignored once the sentinel excludes
// it too.
func whyBehind(p Params, f Facts) string {
	m, ask := f.server(p.Master.Addr), f.sentinel(p.Ask.Addr)
	switch {
	case m.Error != "":
		return fmt.Sprintf("the master on %s is not responding (%s)", p.Master.Node, m.Error)
	case ask.Error != "":
		return fmt.Sprintf("the sentinel on %s is not responding (%s)", p.Ask.Node, ask.Error)
	}
	var lacking []string
	ready := false
	for _, s := range f.Servers {
		if s.Addr == p.Master.Addr {
			continue
		}
		seen := promotable(ask, s.Addr)
		switch {
		case s.Error != "":
			if seen || justDisconnected(ask, s.Addr) {
				lacking = append(lacking, fmt.Sprintf("the replica on %s is not responding (%s)", s.Node, s.Error))
			}
		case s.Priority == 0:
			if seen || justDisconnected(ask, s.Addr) {
				lacking = append(lacking, fmt.Sprintf("the sentinel on %s does not know yet that the replica on %s must not be promoted", p.Ask.Node, s.Node))
			}
		case s.Skipped: // its offset counts those writes
			lacking = append(lacking, "the replica on "+s.Node+" has skipped writes, and must restart for a full sync")
		case s.ReplID != p.ReplID || s.Offset < p.Offset:
			lacking = append(lacking, fmt.Sprintf("the replica on %s is at offset %d of %.8s, and the master at %d of %.8s", s.Node, s.Offset, s.ReplID, p.Offset, p.ReplID))
		case seen:
			ready = true
		}
	}
	if lacking == nil && !ready {
		return fmt.Sprintf("the sentinel on %s sees no promotable replica", p.Ask.Node)
	}
	if lacking == nil {
		return whyNotChosen(p, f)
	}
	return strings.Join(lacking, "; ")
}
