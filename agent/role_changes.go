package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	// outcomeTimeout limits the wait for a switchover's outcome, and explainTimeout the queries to the old master. Both
	// delay a failover's event, which the coordinator records itself after 10 s.
	outcomeTimeout, explainTimeout = 5 * time.Second, 3 * time.Second
	// shardOutcomeTimeout is shorter, because a shard's switchover records only its outcome, so every failover waits for one.
	shardOutcomeTimeout = 2 * time.Second
	// pingTimeout is short, because the old master's node is often down.
	pingTimeout = 200 * time.Millisecond
	// recentRestart is the uptime below which an old master is assumed to have been down.
	recentRestart = 10 * time.Second
)

// reportRoleChanges records an event for each role change. Agents do this because they see the change
// first, even without a coordinator. Only the new master's agent records the failover itself.
func (a *agent) reportRoleChanges(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	for _, g := range a.goal.Instances {
		in, info := a.instances.Of(g.ID), seen[g.ID].Info
		if info == nil || info.Role == in.lastRole {
			continue
		}
		before := in.lastRole
		in.lastRole = info.Role
		why := cmp.Or(in.demotionReason, "the server reports a new role, as after a failover or switchover")
		in.demotionReason = ""
		if g.Synchronous > 0 {
			why = "its agent applied the role from the in-sync record"
		}
		from, known := g.Server(fleet.NodeAt(g.Servers, in.lastMaster))
		if g.Synchronous > 0 && before == fleet.RoleMaster { // if it is promoted again, it does not replace its former master
			in.lastMaster = info.Master
		}
		switch {
		case before == "", g.Cluster != nil && seen[g.ID].Facts.Detached(): // a site switch is not a failover
		case g.Cluster != nil && info.Role == fleet.RoleMaster:
			member, shard := g.Cluster.Own()
			e := fleet.Move{From: a.trace.LastMaster(g), To: member.Name(), Shard: shard.Number, ReplID: info.ReplID}.Event(g.Group,
				"Redis Cluster promoted a replica")
			if c := seen[g.ID].Cluster; c != nil && c.Slots.Count() == 0 { // a reset, not a failover
				e.Kind, e.Move = "", nil
				a.pub.RecordEvent(e)
				continue
			}
			a.reportShardFailover(ctx, e)
		case info.Role == fleet.RoleMaster && known && from.Addr != g.Addr:
			a.reportFailover(ctx, g, from, info, slices.Contains(a.localSentinel(g, seen).WasDown, from.Addr))
		default:
			a.pub.RecordEvent(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s is %s, was %s", g.ID, a.cfg.Node, info.Role, before), Why: why})
		}
	}
}

// reportFailover records a failover event, finding the cause in the background if necessary. The info
// is the new master's.
func (a *agent) reportFailover(ctx context.Context, g fleet.InstanceGoal, from fleet.Member, info *redis.Info, countedOut bool) {
	e, uptime := fleet.Move{From: from.Node, To: a.cfg.Node, ReplID: info.ReplID}.Event(g.Group, ""), info.Uptime
	e.At, e.Severity = a.now(), fleet.SeverityWarning
	claim, _, held := a.claims.Active(g)
	if held && claim.Master == from.Addr {
		e.Why = fmt.Sprintf("%s on %s exited, and its agent requested a failover from the sentinel on %s", g.ID, from.Node, claim.Sentinel)
		a.pub.RecordEvent(e)
		return
	}
	password, err := a.secrets.Password(ctx, g)
	assumeDown := countedOut || err != nil // the old master cannot be queried without the password
	via := a.observer.Via(g)
	a.background.Go(func() {
		switch command, pending := a.awaitSwitchover(ctx, e); {
		case command != "":
			e.Why, e.Severity = command, fleet.SeverityInfo
		case pending && !countedOut:
			e.Why = "cause unconfirmed: a switchover was requested, but has not reported this promotion"
		case g.Synchronous > 0:
			e.Why = fmt.Sprintf("automatic failover within the in-sync set: %s (%s) was down or could not confirm writes", from.Node, from.Addr)
		default:
			asked, cancel := context.WithTimeout(ctx, explainTimeout)
			defer cancel()
			e.Why = unplannedFailoverReason(from, assumeDown || wasDown(asked, via, from.Addr, password, uptime))
			if reply := pingError(asked, via, from.Addr, password); reply != "" {
				e.Why = fmt.Sprintf("automatic Sentinel failover: %s (%s) is running but answers %s", from.Node, from.Addr, reply)
			}
		}
		a.pub.RecordEvent(e)
	})
}

// reportShardFailover records the event e of a shard's failover, once it is known whether a switchover caused it.
func (a *agent) reportShardFailover(ctx context.Context, e fleet.Event) {
	e.At, e.Severity = a.now(), fleet.SeverityWarning
	a.background.Go(func() {
		if command, _ := a.awaitSwitchover(ctx, e); command != "" {
			e.Why, e.Severity = command, fleet.SeverityInfo
		}
		a.pub.RecordEvent(e)
	})
}

// pingError returns the error reply to PING for which Sentinel considers a running server down, or "".
func pingError(ctx context.Context, via redis.Network, addr fleet.Addr, password secret.Password) string {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if reply := redis.ErrorReply(via.Probe(ctx, addr, password.Reveal())); reply != "LOADING" && reply != "MASTERDOWN" {
		return reply
	}
	return ""
}

// wasDown reports whether the old master is unreachable or has just restarted, later than the new
// master. It may be back before it is queried.
func wasDown(ctx context.Context, via redis.Network, old fleet.Addr, password secret.Password, uptime time.Duration) bool {
	server := via.Server(old, password.Reveal())
	defer func() { _ = server.Close() }()
	info, err := server.Observe(ctx)
	if err != nil { // a demotion closes connections
		info, err = server.Observe(ctx)
	}
	return err != nil || info.Uptime < recentRestart && info.Uptime+time.Second < uptime
}

// unplannedFailoverReason explains a failover that redfleet did not request. Sentinels start one only if the
// master is down, but a brief freeze may have gone unnoticed on this node.
func unplannedFailoverReason(from fleet.Member, down bool) string {
	if down {
		return fmt.Sprintf("automatic Sentinel failover: %s (%s) was down", from.Node, from.Addr)
	}
	return fmt.Sprintf("a manual SENTINEL FAILOVER, or %s (%s) stalled briefly: it is responding, "+
		"and no redfleet command caused this failover", from.Node, from.Addr)
}

// awaitSwitchover returns the command whose switchover caused failover e. While a switchover has no outcome, it waits for
// it, and sets pending if none arrives. It returns "" if Consul, which such commands need, is unreachable.
func (a *agent) awaitSwitchover(ctx context.Context, e fleet.Event) (command string, pending bool) {
	timeout, ofShard := outcomeTimeout, e.Move.Shard > 0
	if ofShard {
		timeout = shardOutcomeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	check := func(entries []consul.Entry) {
		command, pending = replay.Cause(records.Events(a.keys, e.Group, entries), e)
		if pending = pending || ofShard && command == ""; !pending {
			cancel()
		}
	}
	if entries, err := a.client.List(ctx, a.keys.Events()); err == nil { // a watch can start with stale entries
		check(entries)
	}
	if pending {
		_ = a.client.WatchPrefix(ctx, a.keys.Events(), check)
	}
	return command, pending
}
