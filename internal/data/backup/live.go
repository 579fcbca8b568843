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
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

var (
	// ErrNoReplica means that a master has no replica in sync.
	ErrNoReplica = errors.New("no replica is in sync, and backups never fork a master")
	// ErrMoving means that slots are migrating, so keys could be duplicated or missed.
	ErrMoving = errors.New("slots are migrating between shards; try again when the migration completes")
)

// maxLag is how far a replica may lag and still count as in sync.
const maxLag = 3 * time.Second

// liveGroup holds a group's connections, valid until roles change.
type liveGroup struct {
	servers shards.Servers
	shards  []liveShard
}

type liveShard struct {
	slots    fleet.Slots
	master   *redis.Server
	replicas []*redis.Server
}

func connectGroup(ctx context.Context, servers shards.Servers) (*liveGroup, error) {
	servers.Network = servers.Network.For(fleet.ForBackup, servers.Own)
	found, err := servers.Find(ctx)
	if err != nil {
		return nil, err
	}
	g := &liveGroup{servers: servers}
	for _, s := range found {
		shard := liveShard{slots: s.Slots, master: servers.Network.Server(s.Master, servers.Password)}
		for _, addr := range s.Replicas {
			shard.replicas = append(shard.replicas, servers.Network.Server(addr, servers.Password))
		}
		g.shards = append(g.shards, shard)
	}
	return g, nil
}

func (g *liveGroup) close() {
	for _, s := range g.shards {
		for _, server := range append(s.replicas, s.master) {
			_ = server.Close() // only queried
		}
	}
}

// each calls f for all shards concurrently.
func (g *liveGroup) each(f func(i int, s liveShard) error) error {
	errs := make([]error, len(g.shards))
	var all sync.WaitGroup
	for i, s := range g.shards {
		all.Go(func() { errs[i] = f(i, s) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// positions returns the masters' positions, queried concurrently and all taken before answered.
func (g *liveGroup) positions(ctx context.Context, pause time.Duration) (points []redis.Point, answered time.Time, err error) {
	points = make([]redis.Point, len(g.shards))
	err = g.each(func(i int, s liveShard) (err error) {
		if points[i], err = s.master.Point(ctx, pause); err == nil && points[i].Role != fleet.RoleMaster {
			err = fmt.Errorf("%w: %s is no longer a master", shards.ErrUnsettled, s.master.Addr())
		}
		return err
	})
	if answered = time.Now(); err != nil || !g.servers.Cluster {
		return points, answered, err
	}
	// A migration during the query is still open or has changed the slots.
	return points, answered, g.each(func(i int, s liveShard) error {
		slots, moving, err := s.master.Owns(ctx, points[i])
		if err == nil && (moving || !slices.Equal(slots, s.slots)) {
			err = fmt.Errorf("%s: %w", s.master.Addr(), ErrMoving)
		}
		return err
	})
}

// The range of write pauses to try. The longest is well below any failure timeout.
const (
	minPause = 20 * time.Millisecond
	maxPause = 320 * time.Millisecond
)

// pausedPositions is like positions, but takes the positions while all masters are paused, so they are
// consistent. It lets the pause expire, because unpausing could end a switchover's pause.
func (g *liveGroup) pausedPositions(ctx context.Context) ([]redis.Point, time.Time, error) {
	if len(g.shards) == 1 {
		return g.positions(ctx, 0)
	}
	for pause := minPause; pause <= maxPause; pause *= 2 {
		sent := time.Now()
		points, answered, err := g.positions(ctx, pause)
		// Servers time the pause from a slightly stale cached clock.
		if err != nil || answered.Sub(sent) < pause*3/4 {
			return points, answered, err
		}
		if err := ctxtime.Sleep(ctx, 2*pause); err != nil { // let clients run between pauses
			return nil, answered, err
		}
	}
	return nil, time.Time{}, fmt.Errorf("cannot take a consistent cluster backup: not all masters responded within %s; try again", maxPause*3/4)
}

// candidate is a replica in sync.
type candidate struct {
	server *redis.Server
	redis.Point
}

// sourceNeeds is what a caller requires of a shard's replicas.
type sourceNeeds struct {
	// each waits for all of them. data excludes one that has skipped a write, which still passes the stream on intact.
	each, data bool
}

// inSync waits for one replica to reach the master's position, or for all if needs.each is set. It
// returns those in sync, listing those without a child process first.
func (s liveShard) inSync(ctx context.Context, master redis.Point, needs sourceNeeds) ([]candidate, error) {
	for deadline := time.Now().Add(maxLag); ; {
		var idle, busy []candidate
		var reasons []string
		for _, server := range s.replicas {
			p, err := server.Point(ctx, 0)
			switch why := outOfSync(p, master); {
			case err != nil:
				reasons = append(reasons, err.Error())
			case why != "":
				reasons = append(reasons, server.Addr().String()+" "+why)
			case needs.data && server.SkippedWrites(ctx, &p.Info) > 0:
				reasons = append(reasons, server.Addr().String()+" has skipped writes, and must restart for a full sync")
			case p.Snapshot || p.AOFRewrite:
				busy = append(busy, candidate{server, p})
			default:
				idle = append(idle, candidate{server, p})
			}
		}
		switch over := time.Now().After(deadline); {
		case len(idle)+len(busy) > 0 && (!needs.each || over || len(reasons) == 0):
			return append(idle, busy...), nil
		case len(s.replicas) == 0:
			return nil, fmt.Errorf("%w: the master at %s has no reachable replica", ErrNoReplica, s.master.Addr())
		case over:
			return nil, fmt.Errorf("%w: %s", ErrNoReplica, strings.Join(reasons, "; "))
		}
		if err := ctxtime.Sleep(ctx, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func outOfSync(p, master redis.Point) string {
	switch {
	case p.Role != fleet.RoleReplica:
		return "is a master"
	case p.Ending:
		return "is being stopped"
	case p.Loading || p.SyncInProgress:
		return "is still syncing"
	case !p.LinkUp:
		return "has no link to its master"
	case p.ReplID != master.ReplID:
		return "replicates from another master"
	case p.Offset < master.Offset:
		return fmt.Sprintf("is %d bytes behind its master's offset of %s ago", master.Offset-p.Offset, maxLag)
	}
	return ""
}

// sources returns each shard's in-sync replicas and the master positions that they reached.
func (g *liveGroup) sources(ctx context.Context, needs sourceNeeds) ([][]candidate, []redis.Point, error) {
	points, _, err := g.positions(ctx, 0)
	if err != nil {
		return nil, nil, err
	}
	all := make([][]candidate, len(g.shards))
	return all, points, g.each(func(i int, s liveShard) (err error) {
		all[i], err = s.inSync(ctx, points[i], needs)
		return err
	})
}

// point converts master positions to a log point.
func (g *liveGroup) point(second int64, points []redis.Point) point {
	p := point{Second: second}
	for i, s := range g.shards {
		p.Shards = append(p.Shards, Position{Slots: s.slots, ReplID: points[i].ReplID, Offset: points[i].Offset})
	}
	return p
}
