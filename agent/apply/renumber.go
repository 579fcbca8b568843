package apply

import (
	"bytes"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Effect labels of an address change. They are not in Labels.
const (
	LabelNoteAddresses effect.Label = "agent: note what the addresses in an instance's file mean"
	LabelEndRenumbered effect.Label = "agent: end an instance that goes by old addresses"
	LabelRenumber      effect.Label = "agent: write new addresses into an instance's file"
	LabelRepoint       effect.Label = "agent: have a replica follow its master to a new address"
)

func (a *Applier) confOf(g *fleet.InstanceGoal) string {
	return filepath.Join(Dir(a.DataDir, g.ID), string(g.Kind)+".conf")
}

// NoteAddresses records which node each instance's file names as master. Call it before next
// replaces old, since only old maps those addresses to nodes. It skips forming groups, which use
// their seed, and adopted instances that have not moved.
func (a *Applier) NoteAddresses(ctx context.Context, old *fleet.Goal, next fleet.Goal) error {
	if old == nil {
		return nil
	}
	for _, g := range next.Instances {
		i := slices.IndexFunc(old.Instances, func(was fleet.InstanceGoal) bool { return was.ID == g.ID && was.GroupID == g.GroupID })
		if i < 0 || g.Seed != nil || len(g.NodesWithNewAddress(&old.Instances[i])) == 0 {
			continue
		}
		conf, err := ReadConf(a.confOf(&g))
		if err != nil || conf == nil {
			continue // the file will be recreated, once a damaged one is moved away
		}
		err = a.Effects.Do(ctx, LabelNoteAddresses, func(ctx context.Context) error {
			return a.updateMemory(ctx, g.ID, func(m *converge.Memory) {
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

// renumber stops an instance and updates the addresses in its file. It stops even an inactive unit,
// which systemd or a fence with the old goal may be about to start.
func (a *Applier) renumber(ctx context.Context, s converge.Step, t Target) error {
	if err := a.stopForRestart(ctx, LabelEndRenumbered, t); err != nil {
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

// repoint points a replica at its master's new address, unless Sentinel has just changed its role.
func (a *Applier) repoint(ctx context.Context, s converge.Step, t Target) error {
	if s.Follow == s.Master {
		return a.renumbered(ctx, t)
	}
	if t.Redis == nil {
		return nil // exited since planning
	}
	err := a.Effects.Do(ctx, LabelRepoint, t.owner(s.Site).Guard(roles.AddressChange, func(ctx context.Context) error {
		role, err := t.Redis.Role(ctx)
		if err == nil && role.Master == s.Master {
			err = t.Redis.ReplicaOf(ctx, s.Follow)
		}
		if err != nil {
			return err
		}
		return a.rewrite(ctx, t)
	}))
	if err != nil {
		return err
	}
	return a.renumbered(ctx, t)
}

func (a *Applier) renumbered(ctx context.Context, t Target) error {
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Renumbering = converge.Renumbering{} })
}
