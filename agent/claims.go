package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

const (
	// lookAlert is the poll interval after a failover claim, when a local replica may be promoted
	// at any moment.
	lookAlert = 15 * time.Millisecond
	// alertFor limits polling at lookAlert. A requested failover reaches every sentinel within this
	// time.
	alertFor = 5 * time.Second
	// vouchFor is how long a claim justifies a new master that its local sentinel does not name
	// yet. The sentinel running the failover sees the promotion within a second.
	vouchFor = 10 * time.Second
)

// claims caches the groups' failover claims from Consul. It is safe for concurrent use.
type claims struct {
	wake func()

	mu   sync.Mutex
	seen map[string]consul.Entry
	// stop cancels each group's watch.
	stop map[string]context.CancelFunc
	work sync.WaitGroup
}

func newClaims(wake func()) *claims {
	return &claims{wake: wake, seen: map[string]consul.Entry{}, stop: map[string]context.CancelFunc{}}
}

// follow watches the claims of groups and stops all other watches.
func (c *claims) follow(ctx context.Context, client *consul.Client, keys fleet.Keys, groups []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for group, stop := range c.stop {
		if !slices.Contains(groups, group) {
			stop()
			delete(c.stop, group)
			delete(c.seen, group)
		}
	}
	for _, group := range groups {
		if c.stop[group] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		c.stop[group] = cancel
		c.work.Go(func() {
			_ = client.WatchKey(ctx, keys.Claim(group), func(e consul.Entry, _ bool) { c.set(group, e) })
		})
	}
}

func (c *claims) set(group string, e consul.Entry) {
	c.mu.Lock()
	if c.stop[group] != nil {
		c.seen[group] = e
	}
	c.mu.Unlock()
	if e.Session != "" {
		c.wake()
	}
}

// inForce returns the group's claim and its entry, and whether a session holds it.
func (c *claims) inForce(g fleet.InstanceGoal) (fleet.Claim, consul.Entry, bool) {
	c.mu.Lock()
	e := c.seen[g.Group]
	c.mu.Unlock()
	if e.Session == "" {
		return fleet.Claim{}, e, false
	}
	claim, err := records.Decode[fleet.Claim](e.Key, e.Value)
	return claim, e, err == nil && claim.GroupID == g.GroupID
}

// close stops the watches.
func (c *claims) close() {
	c.mu.Lock()
	for _, stop := range c.stop {
		stop()
	}
	c.mu.Unlock()
	c.work.Wait()
}

// watched returns the groups whose claims the node watches: Sentinel groups past bootstrap.
func watched(goal fleet.Goal) []string {
	var groups []string
	for _, g := range goal.Instances {
		if g.Monitor != nil && g.Seed == nil && !slices.Contains(groups, g.Group) {
			groups = append(groups, g.Group)
		}
	}
	return groups
}

// succeeded tracks how a failover claim affects a local server.
type succeeded struct {
	// claim is the ID of the last claim handled.
	claim string
	// Fast polling lasts until alert, while the server replicates from master.
	alert  time.Time
	master fleet.Addr
	// old is the failed master that this server replaced. It justifies the role until vouched.
	old     fleet.Addr
	vouched time.Time
}

// heedClaims handles other agents' claims on the node's groups, and releases this agent's claims
// once they are obsolete.
func (a *agent) heedClaims(ctx context.Context, seen map[fleet.InstanceID]observe.Seen) {
	a.claims.follow(ctx, a.client, a.keys, watched(*a.goal))
	for _, g := range a.goal.Instances {
		if g.Kind != fleet.KindRedis || g.Monitor == nil {
			continue
		}
		s := seen[g.ID]
		claim, entry, held := a.claims.inForce(g)
		if held && claim.Node != a.cfg.Node {
			a.heed(g, s, claim)
		}
		if s.Info != nil && s.Info.Role == fleet.RoleReplica {
			a.instances.of(g.ID).followed = s.Info.Master
		}
		if held && claim.Node == a.cfg.Node && entry.Session == a.pub.Session() && (over(g, s) || s.Info != nil && a.now().Sub(claim.At) > alertFor) {
			a.release(ctx, g, entry)
		}
	}
}

// heed starts fast polling for a new claim, and records the server's promotion under it.
func (a *agent) heed(g fleet.InstanceGoal, s observe.Seen, claim fleet.Claim) {
	in := a.instances.of(g.ID)
	n := &in.succeeded
	if n.claim != claim.ID {
		*n = succeeded{claim: claim.ID, alert: a.now().Add(alertFor), master: claim.Master}
		a.log.WithField("instance", g.ID).Infof("the agent on %s is requesting a failover from %s", claim.Node, claim.Master)
	}
	if s.Info != nil && s.Info.Role == fleet.RoleMaster && in.followed == claim.Master && n.old == (fleet.Addr{}) {
		n.old, n.vouched = claim.Master, a.now().Add(vouchFor)
	}
}

// over reports whether this agent's claim is obsolete: the GaveUp marker is cleared, or a majority
// of sentinels name another master.
func over(g fleet.InstanceGoal, s observe.Seen) bool {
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

// release releases this node's claim. A later pass retries on failure.
func (a *agent) release(ctx context.Context, g fleet.InstanceGoal, e consul.Entry) {
	ctx, cancel := context.WithTimeout(ctx, claimPatience)
	defer cancel()
	if a.now().Before(a.releaseAt) {
		return
	}
	a.releaseAt = a.now().Add(retryFailed)
	if err := a.pub.Release(ctx, g.Group, e.Value); err != nil && ctx.Err() == nil {
		a.log.WithError(err).Warn("cannot release the claim on the group; retrying")
	}
}

// vouchedFor reports whether a claim explains why the local sentinel still names the old master.
func (a *agent) vouchedFor(g fleet.InstanceGoal, named fleet.Addr) bool {
	n := a.instances.of(g.ID).succeeded
	return n.old != (fleet.Addr{}) && n.old == named && a.now().Before(n.vouched)
}

// alert reports whether a local replica may be about to be promoted.
func (a *agent) alert(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, g := range a.goal.Instances {
		n := a.instances.of(g.ID).succeeded
		info := seen[g.ID].Info
		if a.now().Before(n.alert) && info != nil && info.Role == fleet.RoleReplica && info.Master == n.master {
			return true
		}
	}
	return false
}
