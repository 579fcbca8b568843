package clusterjobs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/text"
)

// Effect labels of slot migration.
const (
	LabelSlotEpoch     effect.Label = "slots.raise-epoch"
	LabelSlotImport    effect.Label = "slots.import"
	LabelSlotExport    effect.Label = "slots.export"
	LabelSlotKeys      effect.Label = "slots.send-keys"
	LabelSlotTake      effect.Label = "slots.take"
	LabelSlotGive      effect.Label = "slots.give"
	LabelSlotClose     effect.Label = "slots.close"
	LabelSlotDrop      effect.Label = "slots.drop-duplicate"
	LabelSlotFunctions effect.Label = "slots.copy-functions"
	LabelSlotAtomic    effect.Label = "slots.begin-whole"
	LabelSlotCancel    effect.Label = "slots.cancel-whole"
)

// MoveLabels returns the slot migration labels. Every key-by-key migration uses the first six.
func MoveLabels() []effect.Label {
	return []effect.Label{LabelSlotEpoch, LabelSlotImport, LabelSlotExport, LabelSlotKeys, LabelSlotTake, LabelSlotGive,
		LabelSlotClose, LabelSlotDrop, LabelSlotFunctions, LabelSlotAtomic, LabelSlotCancel}
}

const (
	// moveDuration is how long a job keeps starting batches.
	moveDuration = 2 * time.Second
	// preflightDuration is how long a job measures keys before the first one moves.
	preflightDuration = 2 * time.Second
	// callTimeout is the timeout of calls and waits that normally take milliseconds.
	callTimeout = 5 * time.Second
	// agreementTimeout limits a job's final wait for gossip. The next job updates any stale masters.
	agreementTimeout = time.Second
)

// migration is the state of one slot migration job.
type migration struct {
	*Runner
	request fleet.ClusterOperation
	movers  map[string]redis.Mover
	views   map[string]nodesconf.View
	ways    map[string]redis.AtomicMigration
	tally   slotmove.Tally
	// began is the job's start time, and until the deadline for new batches, which the first batch sets.
	began, until time.Time
	// failures counts failed atomic slot migrations.
	failures int
}

func (r *Runner) newMigration(o fleet.ClusterOperation) *migration {
	m := &migration{Runner: r, request: o, movers: map[string]redis.Mover{}, ways: map[string]redis.AtomicMigration{}, began: time.Now()}
	for _, member := range r.Layout.Members() {
		m.movers[member.ID] = r.Network.Mover(member.Addr(), r.Password.Reveal())
	}
	return m
}

func (m *migration) close() {
	for _, s := range m.movers {
		_ = s.Close()
	}
}

// move runs TaskMove.
func (r *Runner) move(ctx context.Context, o fleet.ClusterOperation) (fleet.SlotProgress, error) {
	m := r.newMigration(o)
	defer m.close()
	m.tally.Slots = o.Progress.Slots
	for _, move := range o.Moves {
		m.tally.Of += move.Slots.Count()
	}
	err := m.work(ctx)
	m.tally.Took = time.Since(m.began)
	return m.tally.After(o.Progress), err
}

func (m *migration) work(ctx context.Context) error {
	masters, err := m.refreshViews(ctx)
	if err != nil {
		return err
	}
	var ids []string
	for _, v := range masters {
		ids = append(ids, v.Myself)
	}
	slices.Sort(ids)
	if waited, err := m.finishTasks(ctx, orphanTaskGrace, ids...); err != nil {
		return err
	} else if waited {
		if masters, err = m.refreshViews(ctx); err != nil {
			return err
		}
	}
	left := masters.Left(m.request.Moves)
	if err := m.countKeys(ctx, left); err != nil {
		return err
	}
	if m.request.Progress.Keys == 0 && !slices.ContainsFunc(left, func(w slotmove.Work) bool { return w.Halfway }) {
		if _, err := m.preflight(ctx, left, preflightDuration); err != nil {
			return err
		}
	}
	for _, w := range left {
		if err == nil && (m.until.IsZero() || time.Now().Before(m.until)) || w.Halfway { // continue after an error: later work may fix its cause
			err = cmp.Or(err, m.migratePair(ctx, w))
		}
	}
	_ = await(ctx, agreementTimeout, "", func(ctx context.Context) (bool, error) { // only affects reported progress
		masters, err := m.refreshViews(ctx)
		return !slices.ContainsFunc(masters.Left(m.request.Moves), func(w slotmove.Work) bool { return w.Halfway }), err
	})
	if err != nil {
		return err
	}
	return m.throttle(ctx)
}

// refreshViews refreshes the views and counts the migrated slots.
func (m *migration) refreshViews(ctx context.Context) (slotmove.Masters, error) {
	m.views = m.Views(ctx)
	masters, err := slotmove.FindMasters(m.Layout, m.views, m.request.Moves)
	if err != nil {
		return nil, err
	}
	m.tally.Slots = 0
	for _, move := range m.request.Moves {
		m.tally.Slots += masters.Done(move).Count()
	}
	return masters, nil
}

// countKeys finds how many keys have to move, unless an earlier job did.
func (m *migration) countKeys(ctx context.Context, left []slotmove.Work) error {
	if m.request.Progress.KeysOf > 0 {
		return nil
	}
	var found int64
	for _, w := range left {
		counts, err := m.keyCounts(ctx, w.From, w.Slots)
		if err != nil {
			return err
		}
		for n := range maps.Values(counts) {
			found += n
		}
	}
	m.tally.Found = found
	return nil
}

// MoveKeys migrates slots between two masters, resuming from any interrupted state. If both have a
// key, the source's copy wins only while the source claims the slot.
func (r *Runner) MoveKeys(ctx context.Context, slots fleet.Slots, fromID, toID string) error {
	m := r.newMigration(fleet.ClusterOperation{})
	defer m.close()
	m.views = r.Views(ctx)
	for _, id := range []string{fromID, toID} {
		if _, answers := m.views[id]; !answers {
			return fmt.Errorf("slots %s cannot move now: %s is not responding", slots.Brief(), m.name(id))
		}
	}
	if _, err := m.finishTasks(ctx, orphanTaskGrace, fromID, toID); err != nil {
		return err
	}
	return m.migratePair(ctx, slotmove.Work{Slots: slots, From: fromID, To: toID, Halfway: true})
}

// verifyEmpty runs TaskProveEmpty.
func (r *Runner) verifyEmpty(ctx context.Context) error {
	views := r.Views(ctx)
	masters, err := slotmove.FindMasters(r.Layout, views, nil)
	if err != nil {
		return err
	}
	for _, s := range r.Layout.Shards {
		if !s.Leaves {
			continue
		}
		if err := masters.Remains(s); err != nil {
			return err
		}
		// A failover can leave two masters without slots, and neither is demoted.
		members := slices.DeleteFunc(slices.Clone(s.Members), func(member fleet.ShardMember) bool {
			v, answers := views[member.ID]
			return !answers || v.Self().Replica
		})
		if _, found := masters[s.Number]; !found && len(members) < 2 {
			return fmt.Errorf("cannot verify that shard %d is empty because it has no reachable master: bring the master back online", s.Number)
		}
		for _, member := range members {
			in, err := r.servers[member.ID].Observe(ctx)
			if err != nil {
				return err
			}
			if keys := in.Keys - in.Libraries; keys > 0 || in.Loading {
				return fmt.Errorf("shard %d has no slots but still has %s on %s: see redfleet cluster repair",
					s.Number, text.Count(int(keys), "key"), member.Addr())
			}
		}
	}
	return nil
}

// name returns an instance's display name.
func (m *migration) name(id string) string {
	if member, _, isMember := m.Layout.Member(id); isMember {
		return member.Name()
	}
	return id
}

// throttle sleeps to enforce the keys-per-second limit.
func (m *migration) throttle(ctx context.Context) error {
	return sleep(ctx, slotmove.Due(m.tally.Keys, m.request.KeysPerSecond)-time.Since(m.began))
}
