package boot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

const (
	// yieldPoll is Yield's poll interval.
	yieldPoll = 50 * time.Millisecond
	// yieldStopDelay delays the stop after a demotion. The coordinator, which may be on this host as it
	// shuts down, must still disconnect the clients, or they get READONLY.
	yieldStopDelay = 500 * time.Millisecond
	// yieldDemotionWait is how long a master may take to be demoted after its last replica has
	// disconnected to take over or to follow the new master.
	yieldDemotionWait = 500 * time.Millisecond
	// yieldReplicasWait limits how long a demoted server stays because the new master needs it as a replica.
	yieldReplicasWait = 3 * time.Second
)

// ErrNotYielded is returned if the server is still the master.
var ErrNotYielded = errors.New("it is still the master")

// Yield delays systemd's stop of a master until it has been replaced, and describes the outcome.
// The server keeps serving while the agent reports the stopping unit and the coordinator performs a
// switchover (coordinator/operation/failover, shardfailover). It also records which master outlives the server.
//
// Yield returns ErrNotYielded after o.Wait, or if there is no connected replica or no agent. The
// server then stops as master, which is handled like a crash.
func Yield(ctx context.Context, o Options) (result string, _ error) {
	n, err := loadState(ctx, o)
	if err == nil {
		err = n.refuseSentinel()
	}
	if err != nil {
		return "", err
	}
	network := redis.Network{Dialer: o.network()}.Over(n.instance.TLS, n.issuer.ClientConfig()).For(fleet.ForRedfleet, n.rotated.Own)
	result, err = n.awaitSwitchover(ctx, o, network)
	if err == nil && o.Stops && n.instance.Assigned == fleet.Running && n.refuseUnmoved() == nil {
		a := apply.Applier{DataDir: o.Config.DataDir, Store: n.store, Effects: effect.New(o.Hook)}
		err := a.RecordFinalState(ctx, apply.Target{Goal: n.instance, Password: n.password, Network: network})
		if err != nil && !errors.Is(err, redis.ErrUnreachable) {
			result += fmt.Sprintf("; it will need a full sync (%v)", err)
		}
	}
	return result, err
}

func (o Options) network() observe.Network {
	if o.Network != nil {
		return o.Network
	}
	return observe.Machine{}
}

func (n nodeState) awaitSwitchover(ctx context.Context, o Options, network redis.Network) (result string, _ error) {
	if n.instance.Assigned != fleet.Running || n.instance.Monitor == nil && n.instance.Cluster == nil {
		return "no server can take over from it", nil
	}
	server := network.Server(n.instance.Addr, n.password.Reveal())
	defer func() { _ = server.Close() }()
	outer := ctx
	ctx, cancel := context.WithTimeout(ctx, o.Wait)
	defer cancel()
	if n.instance.Cluster != nil {
		if v, _, err := server.Cluster(ctx); err == nil && !v.Self().Replica && len(v.Self().Slots) == 0 {
			return "it owns no slots", nil
		}
		if n.instance.Site != nil && server.Site(ctx, n.instance.Group).Frozen {
			return "its site is fenced, so no server takes over", nil
		}
	}
	hasAgent, waited, hadExtra := agentRuns(ctx, o.network(), o.Config.HTTP), false, false
	demotionDeadline := time.Now().Add(yieldDemotionWait)
	var last redis.Info
	defer func() {
		if err := n.recordStop(outer, o, network, last); err != nil && result != "" {
			result += fmt.Sprintf("; start the master before it, or it may be promoted without the last writes (%v)", err)
		}
	}()
	for ; ; waited = true {
		in, err := server.Observe(ctx)
		if ctx.Err() == nil {
			last = in
		}
		followed := slices.ContainsFunc(in.Replicas, func(r redis.Replica) bool { return r.State == "online" })
		if followed {
			demotionDeadline = time.Now().Add(yieldDemotionWait)
		}
		hadExtra = hadExtra || hasExtraReplica(in)
		decidesAtOnce := n.instance.Cluster == nil && !waited
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			return "it has already exited", nil
		case err != nil && ctx.Err() == nil && (!hasAgent || errors.Is(err, redis.ErrAuth)): // otherwise retry: the server may be busy
			return "it is not responding: " + err.Error(), nil
		case err == nil && in.Role != fleet.RoleMaster:
			if waited {
				time.Sleep(yieldStopDelay)
			}
			if n.instance.Synchronous > 0 && hasAgent {
				in.Master = awaitRemoval(ctx, server, n.instance, o.Config.Node)
			} else if hadExtra {
				awaitExtraReplica(ctx, network.Server(in.Master, n.password.Reveal()))
			}
			return fmt.Sprintf("it is a replica of %s", in.Master), nil
		case err == nil && !followed && (decidesAtOnce || time.Now().After(demotionDeadline)):
			return "", fmt.Errorf("%w and has no connected replica", ErrNotYielded)
		case err == nil && !hasAgent:
			return "", fmt.Errorf("%w, and no agent is running here to notify a coordinator", ErrNotYielded)
		}
		if ctxtime.Sleep(ctx, yieldPoll) != nil {
			if outer.Err() != nil {
				return "", fmt.Errorf("%w, and the wait was canceled", ErrNotYielded)
			}
			return "", fmt.Errorf("%w after %s: no coordinator completed a switchover", ErrNotYielded, o.Wait)
		}
	}
}

// hasExtraReplica reports whether a master requires replicas to accept writes, and has more than it requires.
func hasExtraReplica(in redis.Info) bool {
	return in.Role == fleet.RoleMaster && in.MinReplicas > 0 && in.GoodReplicas > in.MinReplicas
}

// awaitExtraReplica waits until the new master can lose a replica without refusing writes, and closes it. The demoted
// server can be the first to connect, especially if the others need a full sync (hazard S24).
func awaitExtraReplica(ctx context.Context, master *redis.Server) {
	defer func() { _ = master.Close() }()
	ctx, cancel := context.WithTimeout(ctx, yieldReplicasWait)
	defer cancel()
	for {
		if in, err := master.Observe(ctx); err == nil && hasExtraReplica(in) || ctxtime.Sleep(ctx, yieldPoll) != nil {
			return
		}
	}
}

// awaitRemoval waits until a replica has left the in-sync set, so that clients do not wait while it saves its data. Its agent
// requests that when it sees the unit stop. It returns the group's master.
func awaitRemoval(ctx context.Context, server *redis.Server, g fleet.InstanceGoal, node string) fleet.Addr {
	ctx, cancel := context.WithTimeout(ctx, insync.LeaveTimeout)
	defer cancel()
	for {
		s, _ := server.InSync(ctx)
		record := s.Note.Record
		if ctxtime.Sleep(ctx, yieldPoll) != nil || !slices.Contains(record.Members(), node) {
			master, _ := g.Server(record.Master)
			return master.Addr
		}
	}
}

// agentRuns reports whether the local agent is listening.
func agentRuns(ctx context.Context, host observe.Network, at string) bool {
	conn, err := host.DialContext(ctx, "tcp", at)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

// Servers returns the servers that the goal on disk assigns to run on this node.
func Servers(cfg specfile.AgentConfig) ([]fleet.InstanceID, error) {
	store, err := state.OpenExisting(cfg.StateDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // not a fleet member
	} else if err != nil {
		return nil, err
	}
	goal, _, err := store.Goal()
	var out []fleet.InstanceID
	for _, g := range goal.Instances {
		if g.Kind == fleet.KindRedis && g.Assigned == fleet.Running {
			out = append(out, g.ID)
		}
	}
	return out, err
}
