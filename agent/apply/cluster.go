package apply

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Effect labels for cluster instances.
const (
	LabelNodes   effect.Label = "agent: write nodes.conf"
	LabelPromote effect.Label = "agent: have a replica take over from a master that is down"
	LabelTend    effect.Label = "agent: keep an instance of a cluster in its seat"
)

// ClusterLabels returns the effect labels specific to clusters.
func ClusterLabels() []effect.Label { return []effect.Label{LabelNodes, LabelPromote, LabelTend} }

// writeNodes writes the nodes.conf chosen by the fence. An unparsable file is renamed and kept.
func (a *Applier) writeNodes(ctx context.Context, g fleet.InstanceGoal, v *nodesconf.View, shardIDs bool) error {
	var shardID func(string) string
	if shardIDs {
		shardID = func(master string) string {
			if _, shard, isMember := g.Cluster.Member(master); isMember {
				return cluster.ID(g.GroupID, shard.Number)
			}
			return master
		}
	}
	path := filepath.Join(Dir(a.DataDir, g.ID), nodesconf.File)
	return a.Effects.Do(ctx, LabelNodes, func(context.Context) error {
		old, err := safefile.Read(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if was, damaged := nodesconf.ParseFile(string(old)); damaged != nil || was.Myself != v.Myself {
			if err := putAside(path); err != nil {
				return err
			}
		}
		file := *v
		file.TLS = g.TLS.Certified()
		return safefile.Write(path, []byte(file.Format(shardID)), 0o600)
	})
}

func (a *Applier) promote(ctx context.Context, s converge.Step, t Target) error {
	successor := t.Network.Server(s.Master, t.Password.Reveal())
	defer successor.Close()
	return a.Effects.Do(ctx, LabelPromote, t.owner(s.Site).Guard(roles.Fence, func(ctx context.Context) error {
		if t.Goal.Cluster == nil { // Sentinel promotes it
			return successor.ConfigSet(ctx, replicaPriority, strconv.Itoa(s.Priority))
		}
		if s.Takeover {
			return successor.TakeOver(ctx, s.UnknownSlots, s.Migrating)
		}
		return successor.Promote(ctx, redis.Forced)
	}))
}

// endStranded stops an instance so that the fence restarts it. A cluster master saves its offset on the way, and then
// starts as a replica.
func (a *Applier) endStranded(ctx context.Context, t Target) error {
	if t.Goal.Cluster != nil && t.Redis != nil {
		if err := a.Effects.Do(ctx, LabelTend, t.Redis.ForceFullSync); err != nil {
			return err
		}
	}
	return a.stopForRestart(ctx, LabelStranded, t)
}

func (a *Applier) repairCluster(ctx context.Context, s converge.Step, t Target) error {
	if t.Redis == nil {
		return nil // exited since planning
	}
	return a.Effects.Do(ctx, LabelTend, t.owner(s.Site).Guard(roles.ClusterRepair, func(ctx context.Context) error {
		switch s.Kind {
		case converge.Meet:
			return t.Redis.Meet(ctx, s.Master)
		case converge.ForgetNode:
			return t.Redis.ForgetNode(ctx, s.Peer.ID)
		case converge.Replicate:
			if err := t.Redis.ForceFullSync(ctx); err != nil {
				return err
			}
			if _, err := a.RefuseReads(ctx, t); err != nil { // any keys that it has are those of another master
				return err
			}
			return t.Redis.Replicate(ctx, s.Peer.ID)
		default:
			return t.resetReplica(ctx)
		}
	}))
}
