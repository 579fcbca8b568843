package apply

import (
	"bytes"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/safefile"
)

// The labels of what follows new addresses. They come only where a machine got one, and are not among Labels.
const (
	LabelNoteAddresses effect.Label = "agent: note what the addresses in an instance's file mean"
	LabelEndRenumbered effect.Label = "agent: end an instance that goes by old addresses"
	LabelRenumber      effect.Label = "agent: write new addresses into an instance's file"
	LabelRepoint       effect.Label = "agent: have a replica follow its master to a new address"
)

func (a *Applier) confOf(g *fleet.InstanceGoal) string {
	return filepath.Join(Dir(a.DataDir, g.ID), string(g.Kind)+".conf")
}

// NoteAddresses is for before the goal next takes the place of old, which alone tells whose an address in a
// file is. A group that forms goes by its seed, and the files of an adopted instance are not redfleet's until it has moved.
func (a *Applier) NoteAddresses(ctx context.Context, old *fleet.Goal, next fleet.Goal) error {
	if old == nil {
		return nil
	}
	for _, g := range next.Instances {
		i := slices.IndexFunc(old.Instances, func(was fleet.InstanceGoal) bool { return was.ID == g.ID && was.GroupID == g.GroupID })
		if i < 0 || g.Seed != nil || len(g.Moved(&old.Instances[i])) == 0 {
			continue
		}
		conf, err := ReadConf(a.confOf(&g))
		if err != nil || conf == nil {
			continue // it is made anew, once a damaged one is moved away
		}
		err = a.Effects.Do(ctx, LabelNoteAddresses, func(ctx context.Context) error {
			return a.remember(ctx, g.ID, func(m *converge.Memory) {
				if g.Adopted == nil || m.Moved {
					m.Renumbering = m.Renumbering.Noted(&old.Instances[i], conf.Master(&g), time.Now())
				}
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// renumber stops also a unit that is down, which systemd or a fence with the old goal may be about to start.
func (a *Applier) renumber(ctx context.Context, s converge.Step, t Target) error {
	if err := a.end(ctx, LabelEndRenumbered, t); err != nil {
		return err
	}
	err := a.Effects.Do(ctx, LabelRenumber, func(context.Context) error {
		conf, err := ReadConf(a.confOf(&t.Goal))
		if err != nil || conf == nil {
			return err
		}
		before := conf.Bytes()
		if conf.Renumber(&t.Goal, s.Master, s.Follow); bytes.Equal(before, conf.Bytes()) {
			return nil
		}
		return safefile.Write(a.confOf(&t.Goal), conf.Bytes(), 0o600)
	})
	if err != nil {
		return err
	}
	return a.renumbered(ctx, t)
}

// repoint asks for the role right before, since Sentinel may have given another one.
func (a *Applier) repoint(ctx context.Context, s converge.Step, t Target) error {
	if s.Follow == s.Master {
		return a.renumbered(ctx, t)
	}
	if t.Redis == nil {
		return nil // it ended since the decision
	}
	err := a.Effects.Do(ctx, LabelRepoint, func(ctx context.Context) error {
		role, err := t.Redis.Role(ctx)
		if err == nil && role.Master == s.Master {
			err = t.Redis.ReplicaOf(ctx, s.Follow)
		}
		if err != nil {
			return err
		}
		return a.rewrite(ctx, t)
	})
	if err != nil {
		return err
	}
	return a.renumbered(ctx, t)
}

func (a *Applier) renumbered(ctx context.Context, t Target) error {
	return a.remember(ctx, t.Goal.ID, func(m *converge.Memory) { m.Renumbering = converge.Renumbering{} })
}
