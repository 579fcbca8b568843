package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/shards"
)

var (
	// ErrNoReplica: a master has no replica in step.
	ErrNoReplica = errors.New("no replica is in step, and a master is never made to fork for a backup")
	// ErrMoving: a key that moves could be in both shards, or in neither.
	ErrMoving = errors.New("slots are moving between shards; try again when that is over")
)

// catchUp is how long a replica may take to get as far as its master was, and still be in step.
const catchUp = 3 * time.Second

// live is a group for as long as nobody changes roles.
type live struct {
	servers shards.Servers
	shards  []liveShard
}

type liveShard struct {
	slots    fleet.Slots
	master   *redis.Server
	replicas []*redis.Server
}

func find(ctx context.Context, servers shards.Servers) (*live, error) {
	servers.Network = servers.Network.For(fleet.ForBackup, servers.Own)
	found, err := servers.Find(ctx)
	if err != nil {
		return nil, err
	}
	g := &live{servers: servers}
	for _, s := range found {
		shard := liveShard{slots: s.Slots, master: servers.Network.Server(s.Master, servers.Password)}
		for _, addr := range s.Replicas {
			shard.replicas = append(shard.replicas, servers.Network.Server(addr, servers.Password))
		}
		g.shards = append(g.shards, shard)
	}
	return g, nil
}

func (g *live) close() {
	for _, s := range g.shards {
		for _, server := range append(s.replicas, s.master) {
			_ = server.Close() // it was only asked
		}
	}
}

// each does something for all shards at once.
func (g *live) each(f func(i int, s liveShard) error) error {
	errs := make([]error, len(g.shards))
	var all sync.WaitGroup
	for i, s := range g.shards {
		all.Go(func() { errs[i] = f(i, s) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// look asks all masters at once where they are. They were there at some time before answered.
func (g *live) look(ctx context.Context, pause time.Duration) (points []redis.Point, answered time.Time, err error) {
	points = make([]redis.Point, len(g.shards))
	err = g.each(func(i int, s liveShard) (err error) {
		if points[i], err = s.master.Point(ctx, pause); err == nil && points[i].Role != fleet.RoleMaster {
			err = fmt.Errorf("%w: %s is none any more", shards.ErrUnsettled, s.master.Addr())
		}
		return err
	})
	if answered = time.Now(); err != nil || !g.servers.Cluster {
		return points, answered, err
	}
	// A move that was under way at the look still is, or has changed the slots.
	return points, answered, g.each(func(i int, s liveShard) error {
		slots, moving, err := s.master.Owns(ctx, points[i])
		if err == nil && (moving || !slices.Equal(slots, s.slots)) {
			err = fmt.Errorf("at %s %w", s.master.Addr(), ErrMoving)
		}
		return err
	})
}

// The first pause that is tried, and the longest, which is well below any time after which a master counts as down.
const (
	shortestPause = 20 * time.Millisecond
	longestPause  = 320 * time.Millisecond
)

// instant is a look that is true of all masters at once: each answer came while the writes of all were held.
// A pause is never ended, only waited out: it may be a planned failover's too, and that one has to hold.
func (g *live) instant(ctx context.Context) ([]redis.Point, time.Time, error) {
	if len(g.shards) == 1 {
		return g.look(ctx, 0)
	}
	for pause := shortestPause; pause <= longestPause; pause *= 2 {
		sent := time.Now()
		points, answered, err := g.look(ctx, pause)
		// A server counts from a time that it noted a little earlier.
		if err != nil || answered.Sub(sent) < pause*3/4 {
			return points, answered, err
		}
		if err := sleep(ctx, 2*pause); err != nil { // so that clients get on between two
			return nil, answered, err
		}
	}
	return nil, time.Time{}, fmt.Errorf("the masters did not all answer within %s, so no moment of the whole cluster is known; try again", longestPause*3/4)
}

// candidate is a replica in step.
type candidate struct {
	server *redis.Server
	redis.Point
}

// inStep waits for the first replica that is as far as its master was, or for each, and gives all that are then.
// Those that have no child at work come first.
func (s liveShard) inStep(ctx context.Context, master redis.Point, each bool) ([]candidate, error) {
	for deadline := time.Now().Add(catchUp); ; {
		var idle, busy []candidate
		var reasons []string
		for _, server := range s.replicas {
			p, err := server.Point(ctx, 0)
			switch why := outOfStep(p, master); {
			case err != nil:
				reasons = append(reasons, err.Error())
			case why != "":
				reasons = append(reasons, server.Addr().String()+" "+why)
			case p.Snapshot || p.AOFRewrite:
				busy = append(busy, candidate{server, p})
			default:
				idle = append(idle, candidate{server, p})
			}
		}
		switch over := time.Now().After(deadline); {
		case len(idle)+len(busy) > 0 && (!each || over || len(reasons) == 0):
			return append(idle, busy...), nil
		case len(s.replicas) == 0:
			return nil, fmt.Errorf("%w: the master at %s has none that answers", ErrNoReplica, s.master.Addr())
		case over:
			return nil, fmt.Errorf("%w: %s", ErrNoReplica, strings.Join(reasons, "; "))
		}
		if err := sleep(ctx, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func outOfStep(p, master redis.Point) string {
	switch {
	case p.Role != fleet.RoleReplica:
		return "is a master"
	case p.Ending:
		return "is being stopped"
	case p.Loading || p.SyncInProgress:
		return "is still being synced"
	case !p.LinkUp:
		return "has no link to its master"
	case p.ReplID != master.ReplID:
		return "follows another master"
	case p.Offset < master.Offset:
		return fmt.Sprintf("is %d bytes behind what its master had %s ago", master.Offset-p.Offset, catchUp)
	}
	return ""
}

// sources gives the replicas in step of each shard, and where the masters were before.
func (g *live) sources(ctx context.Context, each bool) ([][]candidate, []redis.Point, error) {
	points, _, err := g.look(ctx, 0)
	if err != nil {
		return nil, nil, err
	}
	all := make([][]candidate, len(g.shards))
	return all, points, g.each(func(i int, s liveShard) (err error) {
		all[i], err = s.inStep(ctx, points[i], each)
		return err
	})
}

// point is a look as the log notes it.
func (g *live) point(second int64, points []redis.Point) point {
	p := point{Second: second}
	for i, s := range g.shards {
		p.Shards = append(p.Shards, Position{Slots: s.slots, ReplID: points[i].ReplID, Offset: points[i].Offset})
	}
	return p
}
