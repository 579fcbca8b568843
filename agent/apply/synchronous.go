package apply

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
)

// setPassive applies the goal's durability level to a running sentinel. It records the attempt first, so that an
// interruption cannot leave a passive sentinel in a group that needs it to fail over.
func (a *Applier) setPassive(ctx context.Context, s converge.Step, t Target) error {
	passive := t.passive()
	if err := a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Passive, m.PassiveIn = true, "" }); err != nil {
		return err
	}
	err := a.Effects.Do(ctx, LabelMonitor, func(ctx context.Context) error {
		return t.Sentinel.SetPassive(ctx, t.Goal.Monitor.MasterName, passive)
	})
	if err != nil {
		return err
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Passive, m.PassiveIn = passive, s.Invocation })
}

// passive reports whether a sentinel must be unable to change roles.
func (t Target) passive() bool { return !roles.OwnerOf(&t.Goal, false).Allows(roles.SentinelFailover) }

// startPassive makes the sentinel of a synchronous group passive from its start.
func (t Target) startPassive(f *redisconf.File) {
	if !t.passive() {
		return
	}
	f.Remove("sentinel rename-command")
	for _, name := range redis.RoleCommands() {
		f.Add("sentinel rename-command", t.Goal.Monitor.MasterName, name, redis.DisabledCommand)
	}
}

// removeNote removes the insync.Note that CONFIG REWRITE has saved for the previous process.
func removeNote(f *redisconf.File) {
	isNote := func(user []string) bool { return len(user) > 0 && insync.IsNote(user[0]) }
	if slices.ContainsFunc(f.Get("user"), isNote) {
		removeLines(f, "user", isNote)
	}
}
