package redis

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// WholeSlots is an engine's way to move slots with all their keys at once.
type WholeSlots int

// Valkey 9 is asked at the source, Redis 8.4 at the target.
const (
	NoWholeSlots WholeSlots = iota
	BySource
	ByTarget
)

// SlotTasks is what a master says of its moves of whole slots.
type SlotTasks struct {
	Way WholeSlots
	// Busy: one has not ended. How the others ended says nothing of who owns the slots.
	Busy bool
}

// SlotTasks asks for them in the words of both engines.
func (m Mover) SlotTasks(ctx context.Context) (tasks SlotTasks, err error) {
	replies, err := m.pipeline(ctx, command("CLUSTER", "GETSLOTMIGRATIONS"), command("CLUSTER", "MIGRATION", "STATUS", "ALL"))
	for i, r := range replies {
		list, refused := r.Slice()
		if refused != nil {
			continue
		}
		tasks.Way = []WholeSlots{BySource, ByTarget}[i]
		tasks.Busy = tasks.Busy || unended(tasks.Way, list)
	}
	return tasks, err
}

func unended(way WholeSlots, tasks []any) bool {
	for _, task := range tasks {
		pairs, _ := task.([]any)
		for pair := range slices.Chunk(pairs, 2) {
			if text(pair[0]) == "state" && !ended(way, text(pair[len(pair)-1])) {
				return true
			}
		}
	}
	return false
}

// ended: Redis tries a task that failed again, until it is cancelled.
func ended(way WholeSlots, state string) bool {
	if way == BySource {
		return state == "success" || state == "failed" || state == "cancelled"
	}
	return state == "completed" || state == "canceled"
}

// BeginSlotTask is for the master that the way names. OK says only that it will try.
func (m Mover) BeginSlotTask(ctx context.Context, way WholeSlots, slots fleet.Slots, to string) error {
	var ranges []any
	for _, r := range slots {
		ranges = append(ranges, r.First, r.Last)
	}
	args := slices.Concat(command("CLUSTER", "MIGRATION", "IMPORT"), ranges)
	if way == BySource {
		args = slices.Concat(command("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"), ranges, command("NODE", to))
	}
	_, err := m.do(ctx, args...)
	return err
}

// CancelSlotTasks ends those that this master can end; a refusal says that it has none.
func (m Mover) CancelSlotTasks(ctx context.Context) error {
	_, err := m.pipeline(ctx, command("CLUSTER", "CANCELSLOTMIGRATIONS"), command("CLUSTER", "MIGRATION", "CANCEL", "ALL"))
	return err
}
