package switchover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/announce"
)

// takeoverTimeout is how long the agents of a synchronous group may take to promote a server.
const takeoverTimeout = 15 * time.Second

// stepDown moves the master of a synchronous group. It only detaches the old master, which the agents then replace as
// after a crash. If none can, the old master's agent promotes it again. The pause protects clients that bypass the proxy.
func (r *run) stepDown(ctx context.Context) error {
	replicas, err := r.inSyncReplicas(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnchanged, err)
	}
	defer r.holdProxies(ctx)()
	if err := r.catchUp(ctx, replicas); err != nil {
		return r.abort(ctx, err)
	}
	r.o.Progress("all replicas have caught up with %s; detaching it, so that the agents promote one of them", r.o.Master.Node)
	if err = r.demote(ctx, site.Nowhere()); redis.Refused(err) { // after a timeout, it can still take effect
		return r.abort(ctx, err)
	}
	if err := errors.Join(err, r.unpause(ctx)); err != nil {
		r.out.Warnings = append(r.out.Warnings, err.Error())
	}
	master, replID := r.awaitTakeover(ctx, append(replicas, r.o.Master))
	r.out.Held = since(r.out.HeldAt)
	switch {
	case replID == "":
		return fmt.Errorf("no server has taken over within %s; no write was lost; see: redfleet status %s", takeoverTimeout, r.o.Target.Group)
	case master.Node == r.o.Master.Node:
		return fmt.Errorf("%w: no replica took over, so %s is the master again; check their agents", ErrUnchanged, master.Node)
	}
	r.out.To = master
	if err == nil { // otherwise the old master may have crashed before it was detached
		r.out.ReplID = replID
	}
	return r.finish(ctx)
}

// inSyncReplicas returns the replicas that may take over.
func (r *run) inSyncReplicas(ctx context.Context) ([]fleet.Member, error) {
	master, err := r.patient.InSync(ctx)
	replicas := slices.DeleteFunc(slices.Clone(r.o.Target.Servers), func(m fleet.Member) bool { return !master.Awaits(m.Node) })
	switch {
	case err != nil:
		return nil, err
	case len(replicas) == 0:
		return nil, fmt.Errorf("the server on %s is not the master of the in-sync set", r.o.Master.Node)
	case r.o.To != "" && !master.Awaits(r.o.To):
		return nil, fmt.Errorf("the replica on %s is not in the in-sync set", r.o.To)
	}
	return replicas, nil
}

// catchUp pauses writes, and waits until the replicas have them all.
func (r *run) catchUp(ctx context.Context, replicas []fleet.Member) error {
	if err := r.begin(ctx); err != nil {
		return err
	}
	for len(replicas) > 0 {
		switch s := r.query(ctx, replicas[0]); {
		case since(r.first) > switchover.CatchUp(r.params.DownAfter):
			return fmt.Errorf("the replica on %s did not catch up with the master in time", s.Node)
		case s.ReplID == r.params.ReplID && s.Offset >= r.params.Offset:
			replicas = replicas[1:]
		default:
			r.sleep(fastPollInterval)
		}
	}
	return nil
}

// awaitTakeover waits for a server that leads with a new replication ID. A role does not show that: the old master may
// not have been detached yet, and a server that is promoted late may already have lost its term.
func (r *run) awaitTakeover(ctx context.Context, servers []fleet.Member) (master fleet.Member, replID string) {
	leads := func(m fleet.Member) bool {
		ctx, cancel := context.WithTimeout(ctx, announce.PollTimeout)
		defer cancel()
		s, err := r.group.Server(m.Addr).InSync(ctx)
		replID = s.ReplID
		return err == nil && s.Master && s.Note.Barrier != nil && s.ReplID != r.params.ReplID
	}
	for ; since(r.first) < takeoverTimeout; r.sleep(pollInterval) {
		if i := slices.IndexFunc(servers, leads); i >= 0 {
			return servers[i], replID
		}
	}
	return master, ""
}

func (r *run) query(ctx context.Context, m fleet.Member) switchover.Server {
	ctx, cancel := context.WithTimeout(ctx, announce.PollTimeout)
	defer cancel()
	return announce.QueryServer(ctx, m, r.group.Server(m.Addr))
}
