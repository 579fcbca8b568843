package apply

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/tuning"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// LabelFinal labels pausing a replica that is about to stop.
const LabelFinal effect.Label = "agent: pause a replica for its final snapshot"

// pauseFor covers the time until SIGTERM. If that never comes, the replica continues by itself.
const pauseFor = 10 * time.Second

// RecordFinalState pauses a replica that is about to get SIGTERM, and records the state that its final snapshot will have.
// It does nothing to a server that could not start from that snapshot. After an error, the next start loads the AOF.
func (a *Applier) RecordFinalState(ctx context.Context, t Target) error {
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil || m.Skips.Lacking || m.LacksKeys || m.Site.Detached {
		return err
	}
	asDefault := t.Network
	asDefault.As = ""
	server := asDefault.Server(t.Goal.Addr, t.Password.Reveal())
	defer func() { _ = server.Close() }()
	in, err := server.Observe(ctx)
	if firstRewrite := m.AOFWasOff && in.AOFRewrite; err != nil || firstRewrite || !in.ReplicaReadOnly || !canResume(&in) {
		return err
	}
	err = a.Effects.Do(ctx, LabelFinal, func(ctx context.Context) (err error) {
		in, err = server.PauseAll(ctx, pauseFor, a.finalSaveSettings(&t.Goal, &in))
		return err
	})
	if err != nil || !canResume(&in) || in.Failures().Skipped(m.Skips.BaselineOf(in.RunID)) > 0 {
		return err
	}
	files, err := rdb.Inspect(Dir(a.DataDir, t.Goal.ID), rdb.DefaultNames())
	if err != nil {
		return err
	}
	created, _, size := files.AOFExtent()
	final := converge.FinalState{ReplID: in.ReplID, Offset: in.Offset, AOFSize: size + in.AOFBuffer, AOFCreated: max(0, created.Unix())}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Final = final })
}

// canResume reports whether a server is a replica in sync, with a working disk.
func canResume(in *redis.Info) bool {
	return in.Role == fleet.RoleReplica && in.LinkUp && !in.Loading && in.AOF && in.AOFOK && in.SaveOK
}

// finalSaveSettings returns the directives for a quick final snapshot. Without save points, its failure must not prevent
// the stop.
func (a *Applier) finalSaveSettings(g *fleet.InstanceGoal, in *redis.Info) map[string]string {
	const onSIGTERM = "shutdown-on-sigterm"
	settings := map[string]string{}
	if !g.Config.Saves() && g.Config.Value(onSIGTERM) == "" {
		settings[onSIGTERM] = "save force"
	}
	if g.Config.Value(tuning.Compression) == "" && a.SkipsCompression(g.ID, in) {
		settings[tuning.Compression] = "no"
	}
	return settings
}

// SkipsCompression reports whether a server's data and disk suit an uncompressed save.
func (a *Applier) SkipsCompression(id fleet.InstanceID, in *redis.Info) bool {
	dir := Dir(a.DataDir, id)
	files, _ := rdb.Inspect(dir, rdb.DefaultNames()) // after either error, the size is 0
	free, _ := osdep.FreeDisk(dir)
	_, _, size := files.AOFExtent()
	return tuning.SkipsCompression(in.UsedMemory-in.Backlog, size, free)
}

// restart stops an instance as planned. Under systemd, its unit records the final state.
func (a *Applier) restart(ctx context.Context, t Target) error {
	switch unmoved, err := a.unmoved(t); {
	case err != nil:
		return err
	case unmoved:
		return a.restartOrigin(ctx, t)
	}
	if t.Redis != nil && !a.UnitsFence {
		_ = a.RecordFinalState(ctx, t) // it only spares a full sync
	}
	return a.stopForRestart(ctx, LabelRestart, t)
}
