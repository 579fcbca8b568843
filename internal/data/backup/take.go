package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// Group is the group to back up.
type Group struct {
	Spec    fleet.GroupSpec
	ID      string
	FleetID string
	Servers shards.Servers
}

// TakeOptions configures Take. Only Spool is required.
type TakeOptions struct {
	// Spool is a local directory with space for the compressed backup. Groups can share it.
	Spool string
	// Rate limits uploads in bytes per second; 0 is unlimited.
	Rate int64
	// Patience is how long store errors are retried (default 1 minute).
	Patience time.Duration
	// PieceSize is a piece's uncompressed size (default 64 MiB).
	PieceSize int64
	// Gently compresses at idle priority. Daemons must not set it: on a busy host, the garbage
	// collector would wait for those threads and stall the process.
	Gently bool
	// Progress is called often, possibly concurrently.
	Progress func(Progress)
}

// Progress is a backup's progress in bytes. Total is 0 if unknown.
type Progress struct {
	Stage       Stage
	Done, Total int64
}

// Stage describes what a backup is doing.
type Stage string

// The stages.
const (
	Waiting  Stage = "waiting for another backup of this group on this host"
	Resuming Stage = "resuming the upload of an earlier backup"
	Reading  Stage = "reading from replicas"
	Sending  Stage = "uploading"
	Retrying Stage = "store request failed; retrying"
)

func (o TakeOptions) report(stage Stage, done, total int64) {
	if o.Progress != nil {
		o.Progress(Progress{stage, done, total})
	}
}

// Take creates a backup whose recovery point is after the call. It first completes any interrupted
// upload.
//
// The backup is fully spooled before it is uploaded, so a slow store cannot prolong a replica's
// fork.
func (r *Repo) Take(ctx context.Context, g Group, o TakeOptions) (Manifest, error) {
	s, err := r.openSpool(ctx, o.Spool, "backup", func() { o.report(Waiting, 0, 0) })
	if err != nil {
		return Manifest{}, err
	}
	defer s.close()
	if earlier, ok := r.spooled(s); ok {
		if err := r.send(ctx, s, earlier, Resuming, o); err != nil {
			return Manifest{}, err
		}
	}
	if err := r.Effects.Do(ctx, LabelClear, s.clear); err != nil {
		return Manifest{}, err
	}
	m := Manifest{ID: newID(time.Now()), Fleet: r.fleet, Group: r.group, FleetID: g.FleetID, GroupID: g.ID, Spec: withoutSecrets(g.Spec)}
	// Check the store before making replicas fork.
	if _, err := r.stored(ctx, m.ID, o); err != nil {
		return Manifest{}, err
	}
	if err = r.capture(ctx, g.Servers, s.dir, &m, o); err == nil {
		err = r.Effects.Do(ctx, LabelReady, func(context.Context) error { return r.markComplete(s, m) })
	}
	if err != nil {
		_ = r.Effects.Do(ctx, LabelClear, s.clear) // the next run retries
		return Manifest{}, err
	}
	if err := r.send(ctx, s, m, Sending, o); err != nil {
		return Manifest{}, err
	}
	return m, r.Effects.Do(ctx, LabelClear, s.clear)
}

// capture starts all snapshots, then picks the recovery point and reads each shard's stream up to
// it.
func (r *Repo) capture(ctx context.Context, servers shards.Servers, dir string, m *Manifest, o TakeOptions) error {
	g, err := connectGroup(ctx, servers)
	if err != nil {
		return err
	}
	defer g.close()
	sources, _, err := g.sources(ctx, sourceNeeds{data: true})
	if err != nil {
		return err
	}
	m.Shards = make([]Shard, len(sources))
	c := &capture{Repo: r, o: o, group: g, dir: dir, begun: make(chan struct{}, len(sources)), known: make(chan struct{})}
	all, ctx := errgroup.WithContext(ctx)
	for i := range sources {
		all.Go(func() error { return c.readShard(ctx, i, sources[i][0], &m.Shards[i]) })
	}
	all.Go(func() error { return c.chooseRecoveryPoint(ctx, m) })
	return all.Wait()
}

type capture struct {
	*Repo
	o     TakeOptions
	group *liveGroup
	dir   string
	read  atomic.Int64
	// begun signals each started snapshot. known is closed once the recovery point is set.
	begun, known chan struct{}
}

func (c *capture) chooseRecoveryPoint(ctx context.Context, m *Manifest) error {
	for range m.Shards {
		select {
		case <-c.begun:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return c.Effects.Do(ctx, LabelPause, func(ctx context.Context) error {
		points, at, err := c.group.pausedPositions(ctx)
		if err != nil {
			return err
		}
		m.At = at.UTC()
		for i, position := range c.group.point(0, points).Shards {
			s := &m.Shards[i]
			s.Position = position
			s.Keys = points[i].Keys - points[i].Libraries
			s.Expiring = points[i].Expiring
			s.Fading = points[i].Fading
		}
		close(c.known)
		return nil
	})
}

// readShard reads the snapshot and the later writes over separate links. With one link, the replica
// would buffer the writes during the snapshot and could hit client-output-buffer-limit.
func (c *capture) readShard(ctx context.Context, i int, source candidate, s *Shard) error {
	both, ctx := errgroup.WithContext(ctx)
	var base, tail *link
	err := c.Effects.Do(ctx, LabelSync, func(ctx context.Context) (err error) {
		if base, err = c.group.connect(ctx, source, Position{}); err == nil {
			tail, err = c.group.connect(ctx, source, Position{ReplID: base.replID, Offset: base.Offset})
		}
		return err
	})
	for _, l := range []*link{base, tail} {
		if l != nil {
			defer l.close()
		}
	}
	if err != nil {
		return err
	}
	c.begun <- struct{}{}
	s.Source = source.server.Addr()
	s.Engine = source.Engine
	s.Version = source.Version
	s.BaseOffset = base.Offset
	return c.Effects.Do(ctx, LabelSpool, func(context.Context) error {
		both.Go(func() error { return base.fail(c.readBase(base, i, s)) })
		both.Go(func() error {
			defer tail.close()
			return c.readTail(ctx, tail, i, s)
		})
		return both.Wait()
	})
}

func (c *capture) readTail(ctx context.Context, l *link, i int, s *Shard) (err error) {
	select {
	case <-c.known:
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.ReplID != l.replID || s.Offset < l.Offset {
		return fmt.Errorf("%w: %s does not replicate from the master that reported the backup offset", shards.ErrUnsettled, s.Source)
	}
	kept := commandFilter{out: c.newPieceWriter(i, "tail")}
	sifted := kept.filterUntil(&l.stream, s.Offset)
	s.Tail, err = kept.takePieces()
	return l.fail(cmp.Or(sifted, err))
}

func (c *capture) newPieceWriter(shard int, kind string) *pieceWriter {
	return &pieceWriter{key: c.key, dir: c.dir, name: fmt.Sprintf("%d.%s", shard, kind), maxSize: cmp.Or(c.o.PieceSize, 64<<20)}
}

func (c *capture) readBase(l *link, i int, s *Shard) error {
	const longestHead = 4 << 10
	var head []byte
	out := c.newPieceWriter(i, "base")
	var pack io.Writer = out
	if c.o.Gently {
		w := newIdleWriter(out, c.known)
		defer w.close()
		pack = w
	}
	copied := l.snapshot(writer(func(b []byte) (int, error) {
		head = append(head, b[:min(len(b), longestHead-len(head))]...)
		c.o.report(Reading, c.read.Add(int64(len(b))), 0)
		return pack.Write(b)
	}))
	pieces, err := out.takePieces()
	if err = cmp.Or(copied, err); err != nil {
		return err
	}
	aux, err := rdb.Head(head)
	s.Base, s.RDB, s.DB = pieces, aux.Version, aux.DB
	return err
}

type writer func([]byte) (int, error)

func (w writer) Write(b []byte) (int, error) { return w(b) }
