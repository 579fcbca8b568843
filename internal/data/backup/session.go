package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// session follows a group through one link per shard.
//
// A write's arrival time does not show when it was made. The masters' offsets are therefore sampled
// at the start of each second, and the links are read up to them. Replica lag delays the log but
// does not affect its accuracy.
type session struct {
	*follower
	group     *liveGroup
	links     []*link
	filters   []*commandFilter
	histories []history
	// began is when master discovery started, and connected when all links were open.
	began, connected time.Time
	// bridging is set if a link reads from a master. The session then ends as soon as it has caught up.
	bridging bool
	// head is the current part's header, and samples its sample count.
	head    partHeader
	samples int
}

func (s *session) connect(ctx context.Context, sources []candidate) error {
	promoted := false
	for i, source := range sources {
		from := s.head.From.Shards[i]
		err := s.Effects.Do(ctx, LabelSync, func(ctx context.Context) error {
			l, err := s.group.connect(ctx, source, from)
			if err == nil {
				s.links = append(s.links, l)
			}
			return err
		})
		if err != nil {
			return err
		}
		shard, replID := s.group.shards[i], s.links[i].replID
		s.histories = append(s.histories, history{shard.master.Addr(), shard.slots, replID, source, s.began})
		s.bridging = s.bridging || source.Role == fleet.RoleMaster
		promoted = promoted || replID != from.ReplID
		s.head.Shared = append(s.head.Shared, source.shares(from.ReplID))
		s.filters = append(s.filters, &commandFilter{out: &pieceWriter{key: s.key, dir: s.spool.dir, name: fmt.Sprint(s.sessions, ".", i), maxSize: math.MaxInt64}})
	}
	// Servers remember only one earlier replication ID, so the log must reach the new one before the next switchover.
	s.connected = time.Now()
	if promoted || s.bridging {
		s.sampler.sampleNow(ctx)
	}
	return nil
}

func (s *session) close() {
	for _, l := range s.links {
		l.close()
	}
}

// positionSample holds the masters' positions, taken slack after the start of the second.
type positionSample struct {
	point
	slack time.Duration
}

// run reads the links up to one sample after the other. A sample that it cannot use ends the session and stays queued,
// since roles may have changed. The next session knows the new master, and skips the sample if it still cannot use it.
func (s *session) run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, l := range s.links {
		defer context.AfterFunc(l.ctx, func() { stop(l.fail(l.ctx.Err())) })()
	}
	for {
		sm, err := s.sampler.oldest(ctx)
		if err != nil {
			return cmp.Or(s.finishPart(), err)
		}
		fresh := !sm.asked.Before(s.began)
		l, err := s.locate(sm)
		if err == nil {
			err = s.readUpTo(ctx, l)
		} else if !fresh {
			err = nil
		}
		if errors.Is(err, errLocal) {
			s.drop()
			return err
		} else if err != nil {
			return cmp.Or(s.finishPart(), err)
		}
		if s.sampler.discard(sm); s.bridging && sm.asked.After(s.connected) {
			return s.finishPart() // the replicas' backlogs reach back to here
		}
	}
}

// locate finds the position of each shard in a sample.
func (s *session) locate(sm *sample) (positionSample, error) {
	l := positionSample{point: point{Second: sm.asked.Unix()}}
	for i, h := range s.histories {
		at, err := h.locate(sm)
		if err != nil {
			return l, err
		}
		if link := s.links[i]; at.Offset < link.Offset {
			return l, fmt.Errorf("%w: %s does not replicate from the master that responded", shards.ErrUnsettled, link.source.Addr())
		}
		l.Shards, l.slack = append(l.Shards, at.Position), max(l.slack, sm.slack(at.answered))
	}
	return l, nil
}

// readUpTo reads all links up to l and ends the part if due.
func (s *session) readUpTo(ctx context.Context, l positionSample) error {
	exact := l.slack <= MaxSlack && l.Second > s.head.To.Second
	if len(s.head.Marks) > 0 && (!exact || l.Second != s.head.To.Second+1) {
		if err := s.finishPart(); err != nil {
			return err
		}
	}
	offsets := make([]int64, len(s.links))
	err := s.Effects.Do(ctx, LabelSpool, func(context.Context) error {
		return s.group.each(func(i int, _ liveShard) error {
			offsets[i] = l.Shards[i].Offset
			return s.links[i].fail(s.filters[i].filterUntil(&s.links[i].stream, offsets[i]))
		})
	})
	if err != nil {
		return err
	}
	if exact {
		s.head.Marks = append(s.head.Marks, checkpoint{Second: l.Second, Offsets: offsets, Slack: l.slack})
	}
	// Never repeat a second, even if the clock jumps back.
	s.head.To = point{Second: max(l.Second, s.head.To.Second), Shards: l.Shards}
	if s.samples++; time.Duration(s.samples)*time.Second < cmp.Or(s.o.Every, 5*time.Second) {
		return nil
	}
	if err := s.finishPart(); err != nil || !s.outbox.full(s.o.Room) {
		return err
	}
	return errFull
}

// finishPart ends the part at the last point that all links reached, and queues it.
func (s *session) finishPart() error {
	if s.head.From.id() == s.head.To.id() {
		s.drop()
		return nil
	}
	h := s.head
	var failed error
	for _, f := range s.filters {
		pieces, err := f.takePieces()
		h.Pieces, failed = append(h.Pieces, append(pieces, Piece{})[0]), cmp.Or(failed, err)
	}
	if failed != nil {
		s.discard(h.Pieces)
		return failed
	}
	s.outbox.add(h)
	s.starts[0].point = h.To
	s.head, s.samples = partHeader{From: h.To, To: h.To, Shared: slices.Clone(h.Shared)}, 0
	return nil
}

// drop discards the unfinished part.
func (s *session) drop() {
	for _, f := range s.filters {
		pieces, _ := f.takePieces() // discarded anyway
		s.discard(pieces)
	}
}
