package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/importer"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// cutoverStepTimeout limits each wait of a cutover for the leader, the agents or the proxies.
	cutoverStepTimeout = 15 * time.Second
	cutoverPoll        = 50 * time.Millisecond
	// proxyDrainTimeout is how long proxies get for their commands in flight, after the pipelines have ended.
	proxyDrainTimeout = 300 * time.Millisecond
	// holdRenewal is how often a hold is extended meanwhile. It stays short, in case the command is killed.
	holdRenewal = 100 * time.Millisecond
)

// closure implements importer.Closure. Without MoveProxies, whatever keeps it from being stored is only a warning.
type closure struct {
	s      *admin.Session
	source admin.LiveGroup
	// cutover has an ID while the leader may have prepared it.
	cutover fleet.Cutover
	// unstored is why a server may lack the closure.
	unstored error
	heldAt   time.Time
	// pipelineWait is the longest time for which a proxy lets a pipeline finish.
	pipelineWait time.Duration
}

// submitCutover asks the leader to move c to a phase. A cutover without an ID gets that of the operation.
func submitCutover(
	ctx context.Context, s *admin.Session, c fleet.Cutover, phase fleet.CutoverPhase, within time.Duration,
) (fleet.Operation, error) {
	op := s.NewOperation(fleet.OperationCutover, nil)
	c.Phase = phase
	if c.ID == "" {
		c.ID = op.ID
	}
	op.Cutover, op.Within = c, fleet.Duration(within)
	ctx, cancel := context.WithTimeout(ctx, cutoverStepTimeout)
	defer cancel()
	_, err := s.Submit(ctx, op)
	return op, err
}

// awaitCutover waits silently until op is done or satisfies enough.
func awaitCutover(ctx context.Context, s *admin.Session, op fleet.Operation, enough admin.PhaseTest) (fleet.Operation, error) {
	ctx, cancel := context.WithTimeout(ctx, cutoverStepTimeout)
	defer cancel()
	return s.Follow(ctx, op, cutoverStepTimeout, func(fleet.Operation) bool { return false }, enough)
}

// awaitRecords polls the fleet until pending returns nothing, and otherwise returns an error that lists its result.
func awaitRecords(ctx context.Context, s *admin.Session, pending func(fleet.State) []string) error {
	ctx, cancel := context.WithTimeout(ctx, cutoverStepTimeout)
	defer cancel()
	var last error
	for {
		state, err := records.LoadState(ctx, s.Consul, s.Fleet, time.Now(), false)
		if err == nil {
			state, err = records.WithProxies(ctx, s.Consul, s.Fleet, state)
		}
		if err == nil {
			left := pending(state)
			if len(left) == 0 {
				return nil
			}
			last = fmt.Errorf("no confirmation from %s within %s", strings.Join(left, ", "), cutoverStepTimeout)
		} else if last == nil {
			last = err
		}
		if ctxtime.Sleep(ctx, cutoverPoll) != nil {
			return last
		}
	}
}

// serversWhere names the group's servers that satisfy test. in is nil unless the server is known to be running.
func serversWhere(
	state fleet.State, group string, test func(r fleet.Report, in *fleet.InstanceReport) bool,
) (names []string) {
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		for _, g := range state.Goals[node].Instances {
			r := state.Reports[node]
			in := r.Report.Instance(g.ID)
			if in != nil && (!r.Alive || in.State != fleet.Running) {
				in = nil
			}
			if g.Group == group && g.Kind == fleet.KindRedis && g.Assigned == fleet.Running && test(r.Report, in) {
				names = append(names, "the server on "+node)
			}
		}
	}
	return slices.Compact(names)
}

// proxiesWhere names the live proxies that satisfy test.
func proxiesWhere(state fleet.State, test func(*fleet.ProxyReport) bool) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(state.Proxies)) {
		if p := state.Proxies[name]; p.Alive && test(&p.Report) {
			names = append(names, "proxy "+name)
		}
	}
	return names
}

// step reports the progress of a cutover that moves proxies.
func (c *closure) step(format string, args ...any) {
	if c.cutover.MoveProxies {
		c.s.Progressf(format, args...)
	}
}

// Prepare implements importer.Closure.
func (c *closure) Prepare(ctx context.Context, pause time.Duration) (stored bool, _ error) {
	c.unstored = c.prepare(ctx, pause)
	if c.cutover.MoveProxies || ctx.Err() != nil {
		return c.unstored == nil, c.unstored
	}
	return c.unstored == nil, nil
}

func (c *closure) prepare(ctx context.Context, pause time.Duration) error {
	group := c.cutover.From
	now, err := c.s.Load(ctx)
	if err != nil {
		return err
	}
	if admin.IsLeaderless(now.Records) {
		return errors.New("no coordinator is leader")
	}
	cannot := func(_ fleet.Report, in *fleet.InstanceReport) bool { return in == nil }
	var unable error
	if names := serversWhere(now.Records, group, cannot); len(names) > 0 {
		unable = fmt.Errorf("%s cannot store the closure: it is down, or its agent is offline",
			strings.Join(names, ", "))
	}
	if c.cutover.MoveProxies {
		if blockers := proxyMoveBlockers(now.Records, group, c.cutover.To); len(blockers) > 0 {
			return errors.New(strings.Join(blockers, "; "))
		}
		if unable != nil {
			return unable
		}
	}
	op, err := submitCutover(ctx, c.s, c.cutover, fleet.CutoverClosing, 2*(cutoverStepTimeout+pause)+c.pipelineWait)
	if err == nil {
		op, err = awaitCutover(ctx, c.s, op, admin.IsStarted)
	}
	if err != nil && (op.Refused || c.s.Withdraw(ctx, op) == nil) {
		return fmt.Errorf("the leader did not prepare the cutover: %w", err)
	}
	c.cutover.ID = op.Cutover.ID
	c.step("storing the closure on the servers of %s", group)
	return errors.Join(unable, awaitRecords(ctx, c.s, func(state fleet.State) []string {
		servers := serversWhere(state, group, func(r fleet.Report, in *fleet.InstanceReport) bool {
			return (unable == nil || !cannot(r, in)) && (in == nil || in.Closure != c.cutover.ID)
		})
		return append(servers, proxiesWhere(state, func(r *fleet.ProxyReport) bool {
			return c.cutover.MoveProxies && slices.ContainsFunc(r.Groups, func(g fleet.ProxyGroup) bool {
				return g.Group == group && !g.CuttingOver
			})
		})...)
	}))
}

// HoldProxies implements importer.Closure. Safety does not depend on it: the master refuses what is sent anyway.
func (c *closure) HoldProxies(ctx context.Context, master fleet.Addr, d time.Duration) (release func()) {
	if !c.cutover.MoveProxies {
		return func() {}
	}
	c.step("pausing writes")
	c.heldAt = time.Now()
	server := c.source.Servers.Network.Server(master, c.source.Servers.Password)
	defer server.Close()
	registries := []*redis.Server{server}
	for _, addr := range c.source.Servers.Addrs {
		if c.source.Servers.Cluster && addr != master { // a proxy registers at any one server of a cluster
			other := c.source.Servers.Network.Server(addr, c.source.Servers.Password)
			defer other.Close()
			registries = append(registries, other)
		}
	}
	writing := func() (proxies int) {
		for _, registry := range registries {
			n, _ := registry.Proxies(ctx) // a server that does not answer has none
			proxies += n
		}
		return proxies
	}
	var renewed time.Time
	for proxies := writing(); writing() > 0 && time.Since(c.heldAt) < c.pipelineWait+proxyDrainTimeout; {
		if time.Since(renewed) >= min(holdRenewal, d/4) {
			if renewed = time.Now(); server.HoldProxies(ctx, d, proxies) != nil {
				break
			}
		}
		time.Sleep(time.Millisecond)
	}
	return func() {
		server := c.source.Servers.Network.Server(master, c.source.Servers.Password)
		defer server.Close()
		_ = server.ReleaseProxies(context.WithoutCancel(ctx)) // the hold expires anyway
	}
}

// Commit implements importer.Closure.
func (c *closure) Commit(ctx context.Context, result *importer.Result) error {
	c.step("switching the proxies to %s", c.cutover.To)
	prepared := c.cutover.ID != ""
	op, err := submitCutover(ctx, c.s, c.cutover, fleet.CutoverClosed, 0)
	submitted := err == nil
	if submitted && prepared {
		op, err = awaitCutover(ctx, c.s, op, admin.IsDone)
	}
	switch {
	case op.Refused:
		return err
	case err != nil && prepared && (!submitted || c.cutover.MoveProxies): // a submitted commit precedes the expiry
		// err is not wrapped, because the import would restart after a transient error.
		return fmt.Errorf("%w (%s); group %s refuses writes until a leading coordinator has finished or undone it; "+
			"run this command again", importer.ErrInDoubt, err.Error(), c.cutover.From)
	case err != nil || c.unstored != nil:
		result.Warnings = append(result.Warnings, fmt.Sprintf("the closure of group %s is not stored on all its servers "+
			"(%v), so a restart, a settings change or a drift revert could make it writable again; remove the group soon",
			c.cutover.From, cmp.Or(c.unstored, err)))
	}
	c.finish(ctx, result)
	return nil
}

// finish waits for the proxies of a committed cutover, and disconnects the clients that are left.
func (c *closure) finish(ctx context.Context, result *importer.Result) {
	group := c.cutover.From
	result.ClosedGroup, result.ProxiesMoved = group, c.cutover.MoveProxies
	if c.cutover.MoveProxies {
		err := awaitRecords(ctx, c.s, func(state fleet.State) []string {
			return proxiesWhere(state, func(r *fleet.ProxyReport) bool {
				isOld := func(g fleet.ProxyGroup) bool { return g.Group == group }
				serves := slices.ContainsFunc(r.Groups, isOld) || slices.ContainsFunc(r.Former, isOld)
				return serves && !r.Inherits(c.cutover.To, c.cutover.FromID)
			})
		})
		if err != nil {
			result.Warnings = append(result.Warnings, "some clients cannot write until their proxy has switched: "+err.Error())
		}
		if !c.heldAt.IsZero() {
			result.PausedMS = time.Since(c.heldAt).Milliseconds()
		}
	}
	c.step("disconnecting the remaining clients of %s", group)
	for _, addr := range c.source.Servers.Addrs {
		if err := disconnectClients(ctx, c.source.Servers, addr); err != nil {
			result.Warnings = append(result.Warnings, fmt.Sprintf("cannot disconnect the clients of %s: %v", addr, err))
		}
	}
}

// disconnectClients closes a server's connections, except those for replication and of sentinels, whose loss would
// fail the group's checks.
func disconnectClients(ctx context.Context, group shards.Servers, addr fleet.Addr) error {
	server := group.Network.Server(addr, group.Password)
	defer server.Close()
	own, err := server.ConnectionID(ctx)
	if err != nil {
		return err
	}
	all, err := server.Connections(ctx)
	if err != nil {
		return err
	}
	return server.End(ctx, slices.DeleteFunc(all, func(c redis.Connection) bool {
		toMaster := slices.ContainsFunc(group.Addrs, func(a fleet.Addr) bool { return a.Port == c.From.Port })
		return c.ID == own || c.Replica || c.Sentinel || c.Site || toMaster
	})...)
}

// Undo implements importer.Closure.
func (c *closure) Undo(ctx context.Context) {
	if c.cutover.ID == "" {
		return
	}
	if err := undoCutover(ctx, c.s, c.cutover); err != nil {
		c.s.Progressf("warning: group %s may refuse writes until the leader has undone the cutover: %v", c.cutover.From, err)
	}
	c.cutover.ID = ""
}

// undoCutover cancels a cutover unless it is committed.
func undoCutover(ctx context.Context, s *admin.Session, c fleet.Cutover) error {
	op, err := submitCutover(ctx, s, c, fleet.CutoverReopened, 0)
	if err == nil {
		_, err = awaitCutover(ctx, s, op, admin.IsDone)
	}
	if err != nil {
		return err
	}
	return awaitReopened(ctx, s, c.From)
}

// awaitReopened waits until the running servers of a group that is not closed have removed their closure.
func awaitReopened(ctx context.Context, s *admin.Session, group string) error {
	return awaitRecords(ctx, s, func(state fleet.State) []string {
		return serversWhere(state, group, func(_ fleet.Report, in *fleet.InstanceReport) bool {
			return in != nil && in.Closure != "" && !state.Groups[group].Cutover.Phase.Closes()
		})
	})
}
