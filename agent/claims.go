package agent

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

const (
	// pollFailover is the poll interval after a failover claim, when a local replica may be promoted
	// at any moment.
	pollFailover = 15 * time.Millisecond
	// fastPollFor limits polling at pollFailover. A requested failover reaches every sentinel within this
	// time.
	fastPollFor = 5 * time.Second
	// claimTrustFor is how long a claim justifies a new master that its local sentinel does not name
	// yet. The sentinel running the failover sees the promotion within a second.
	claimTrustFor = 10 * time.Second
)

// claimState tracks how a failover claim affects a local server.
type claimState struct {
	// id is the ID of the last claim handled.
	id string
	// Fast polling lasts until fastPollUntil, while the server replicates from master.
	fastPollUntil time.Time
	master        fleet.Addr
	// oldMaster is the failed master that this server replaced. It justifies the role until trustedUntil.
	oldMaster    fleet.Addr
	trustedUntil time.Time
	// releaseAt is the earliest time of the next attempt to release this node's claim. It is per group, because a
	// claim that is released late prevents the group's next immediate failover.
	releaseAt time.Time
}

// handleClaims handles other agents' claims on the node's groups, and releases this agent's claims
// once they are obsolete.
func (a *agent) handleClaims(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	a.claims.Watch(ctx, *a.goal)
	for _, g := range a.goal.Instances {
		if g.Kind != fleet.KindRedis || g.Monitor == nil {
			continue
		}
		s := seen[g.ID]
		claim, entry, held := a.claims.Active(g)
		if held && claim.Node != a.cfg.Node {
			a.handleClaim(g, s, claim)
		}
		if s.Info != nil && s.Info.Role == fleet.RoleReplica && (g.Synchronous == 0 || s.Info.Master != fleet.Addr{}) {
			a.instances.Of(g.ID).lastMaster = s.Info.Master
		}
		own := held && claim.Node == a.cfg.Node && entry.Session == a.pub.Session()
		if own && (claimObsolete(g, s) || s.Info != nil && a.now().Sub(claim.At) > fastPollFor) {
			a.releaseClaim(ctx, g, entry)
		}
	}
}

// handleClaim starts fast polling for a new claim, and records the server's promotion under it.
func (a *agent) handleClaim(g fleet.InstanceGoal, s observe.Seen, claim fleet.Claim) {
	in := a.instances.Of(g.ID)
	state := &in.claim
	if state.id != claim.ID {
		*state = claimState{id: claim.ID, fastPollUntil: a.now().Add(fastPollFor), master: claim.Master}
		a.log.WithField("instance", g.ID).Infof("the agent on %s is requesting a failover from %s", claim.Node, claim.Master)
	}
	if s.Info != nil && s.Info.Role == fleet.RoleMaster && in.lastMaster == claim.Master && state.oldMaster == (fleet.Addr{}) {
		state.oldMaster, state.trustedUntil = claim.Master, a.now().Add(claimTrustFor)
	}
}

// claimObsolete reports whether this agent's claim is obsolete: the GaveUp marker is cleared, or a majority
// of sentinels name another master.
func claimObsolete(g fleet.InstanceGoal, s observe.Seen) bool {
	if s.Facts.Problem != "" || s.Facts.Unit.State == "" {
		return false
	}
	elsewhere := 0
	for _, v := range s.Facts.Sentinels {
		if v.Answered && v.Names != g.Addr && v.Names != (fleet.Addr{}) && !fence.FailsOver(v) {
			elsewhere++
		}
	}
	return s.Facts.Memory.GaveUp == converge.GaveUp{} || elsewhere >= fleet.Majority(len(g.Sentinels))
}

// releaseClaim releases this node's claim. A later pass retries on failure.
func (a *agent) releaseClaim(ctx context.Context, g fleet.InstanceGoal, e consul.Entry) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	s := &a.instances.Of(g.ID).claim
	if a.now().Before(s.releaseAt) {
		return
	}
	s.releaseAt = a.now().Add(retryFailed)
	if err := a.pub.Release(ctx, g.Group, e.Value); err != nil && ctx.Err() == nil {
		a.log.WithError(err).Warn("cannot release the claim on the group; retrying")
	}
}

// claimExplains reports whether a claim explains why the local sentinel still names the old master.
func (a *agent) claimExplains(g fleet.InstanceGoal, named fleet.Addr) bool {
	s := a.instances.Of(g.ID).claim
	return s.oldMaster != (fleet.Addr{}) && s.oldMaster == named && a.now().Before(s.trustedUntil)
}

// promotionImminent reports whether a local replica may be about to be promoted.
func (a *agent) promotionImminent(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, g := range a.goal.Instances {
		s := a.instances.Of(g.ID).claim
		info := seen[g.ID].Info
		if a.now().Before(s.fastPollUntil) && info != nil && info.Role == fleet.RoleReplica && info.Master == s.master {
			return true
		}
	}
	return false
}

// replacedAsMaster reports whether the local sentinel names another master, and no claim explains why.
func (a *agent) replacedAsMaster(g fleet.InstanceGoal, seen map[fleet.InstanceID]observe.Seen) bool {
	named := a.localSentinel(g, seen).Report.Master
	return named != fleet.Addr{} && named != g.Addr && !a.claimExplains(g, named)
}
