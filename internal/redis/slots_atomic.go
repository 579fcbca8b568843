package redis

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// AtomicMigration is an engine's method of atomic slot migration.
type AtomicMigration int

// Valkey 9 starts a migration on the source, Redis 8.4 on the target.
const (
	NoAtomicMigration AtomicMigration = iota
	BySource
	ByTarget
)

// SlotTasks is a master's atomic migration status.
type SlotTasks struct {
	Way AtomicMigration
	// Busy means a migration is running. Finished ones do not prove slot ownership.
	Busy bool
}

// SlotTasks queries the status with both engines' commands.
func (m Mover) SlotTasks(ctx context.Context) (tasks SlotTasks, err error) {
	replies, err := m.pipeline(ctx, command("CLUSTER", "GETSLOTMIGRATIONS"), command("CLUSTER", "MIGRATION", "STATUS", "ALL"))
	for i, r := range replies {
		list, refused := r.Slice()
		if refused != nil {
			continue
		}
		tasks.Way = []AtomicMigration{BySource, ByTarget}[i]
		tasks.Busy = tasks.Busy || anyTaskRunning(tasks.Way, list)
	}
	return tasks, err
}

func anyTaskRunning(method AtomicMigration, tasks []any) bool {
	for _, task := range tasks {
		pairs, _ := task.([]any)
		for pair := range slices.Chunk(pairs, 2) {
			if text(pair[0]) == "state" && !isFinalState(method, text(pair[len(pair)-1])) {
				return true
			}
		}
	}
	return false
}

// isFinalState reports whether state is final. Redis retries a failed task until it is cancelled.
func isFinalState(method AtomicMigration, state string) bool {
	if method == BySource {
		return state == "success" || state == "failed" || state == "cancelled"
	}
	return state == "completed" || state == "canceled"
}

// BeginSlotTask starts an asynchronous migration. Call it on the master that way specifies.
func (m Mover) BeginSlotTask(ctx context.Context, method AtomicMigration, slots fleet.Slots, to string) error {
	var ranges []any
	for _, r := range slots {
		ranges = append(ranges, r.First, r.Last)
	}
	args := slices.Concat(command("CLUSTER", "MIGRATION", "IMPORT"), ranges)
	if method == BySource {
		args = slices.Concat(command("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"), ranges, command("NODE", to))
	}
	_, err := m.do(ctx, args...)
	return err
}

// CancelSlotTasks cancels this master's migrations. Error replies mean there are none.
func (m Mover) CancelSlotTasks(ctx context.Context) error {
	_, err := m.pipeline(ctx, command("CLUSTER", "CANCELSLOTMIGRATIONS"), command("CLUSTER", "MIGRATION", "CANCEL", "ALL"))
	return err
}
