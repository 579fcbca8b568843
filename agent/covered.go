package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// isCovered reports whether a running server writes to another directory than its next start would read, as after a
// mount over it. It is safe for concurrent use.
func (a *agent) isCovered(g *fleet.InstanceGoal, in *converge.Instance) bool {
	simulated, unmoved := a.outside.Supervisor != nil, g.Adopted != nil && !in.Memory.Moved
	if simulated || unmoved || g.Kind != fleet.KindRedis || in.Redis == nil {
		return false
	}
	link := fmt.Sprintf("/proc/%d/cwd", in.Unit.PID)
	used, err := os.Stat(link)
	if err != nil {
		return false // it has exited
	}
	visible, err := os.Stat(apply.Dir(a.cfg.DataDir, g.ID))
	if errors.Is(err, fs.ErrNotExist) { // a directory that was only renamed is found under its new name
		name, errLink := os.Readlink(link)
		visible, err = os.Stat(name)
		return errLink == nil && (err != nil || !os.SameFile(used, visible))
	}
	return err == nil && !os.SameFile(used, visible)
}

// checkDirectory reports a covered directory as a problem, which keeps all steps from writing to the one that covers it.
// A replica in a sync loop must still be stopped: it burdens its master, and the sync would replace its data anyway.
func (a *agent) checkDirectory(g fleet.InstanceGoal, s *observe.Seen) {
	loops := s.Facts.Redis != nil && s.Facts.Redis.SyncLoop != ""
	if g.Assigned == fleet.Running && !loops && a.isCovered(&g, &s.Facts) {
		s.Facts.Problem = apply.Dir(a.cfg.DataDir, g.ID) + " was covered by a mount or replaced, so a restart would not find " +
			"the server's writes: undo that, or restart the server while another one has the data, replicas first"
	}
	if s.Facts.Memory.EmptyMark != "" && isUnused(s.Info) && positions.Applies(&g, s.Facts) {
		if local := positions.Load(a.cfg.DataDir, a.store, &g, s.Facts.Memory); local.AtRest(s.Facts).Blank {
			s.EmptyMark = "" // keep the mark of the missing files, which would otherwise seem to have keys when they return
		}
	}
}

// isUnused reports whether a server is an empty replica that has received nothing since it started.
func isUnused(i *redis.Info) bool {
	return i != nil && i.Role == fleet.RoleReplica && i.Keys == 0 && i.LinkDownFor < 0 && !i.Loading
}

// foundItsVolume reports whether a server of a synchronous group may be restarted from the data in its directory.
func (a *agent) foundItsVolume(g *fleet.InstanceGoal, in converge.Instance) bool {
	if m := a.instances.Of(g.ID).member; m == nil || !m.Status().MaySwitchDirectory {
		return false
	}
	local := positions.Load(a.cfg.DataDir, a.store, g, in.Memory)
	return !local.AtRest(converge.Instance{}).Blank
}

// restartCovered restarts the replicas that started from an empty directory and have received nothing, or from an
// outdated one, once their real directory is back. Any other covered server keeps running, because it may have the only
// copy of a write.
func (a *agent) restartCovered(ctx context.Context, seen map[fleet.InstanceID]observe.Seen, out *converge.Outcome) {
	for _, g := range a.goal.Instances {
		s := seen[g.ID]
		reason := "it is empty, and its directory was covered by a mount or replaced"
		if a.foundItsVolume(&g, s.Facts) {
			reason = "its data volume was mounted after it had started"
		} else if !isUnused(s.Info) {
			continue
		}
		if !a.isCovered(&g, &s.Facts) {
			continue
		}
		// A server refuses to exit if it cannot save to a deleted directory. The next pass repeats a failed command.
		server, _ := a.observer.Connections(g.ID)
		err := a.effects.Do(ctx, apply.LabelRestart, func(ctx context.Context) error { return server.ConfigSet(ctx, "save", "") })
		if err == nil {
			out.Steps = append(out.Steps, converge.Step{Kind: converge.Restart, Instance: g.ID, Reason: reason})
		}
	}
}
