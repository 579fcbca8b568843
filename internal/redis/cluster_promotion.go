package redis

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// Promotion is a CLUSTER FAILOVER mode.
type Promotion string

// Planned pauses the master until the replica catches up. Forced does not need the master.
const (
	Planned Promotion = ""
	Forced  Promotion = "FORCE"
)

// Promote sends CLUSTER FAILOVER to a replica. It returns before the failover starts (hazard R4). Without the master,
// the replica's slot map may be outdated, so Forced corrects it first, and fails if it cannot (hazard R12).
func (s *Server) Promote(ctx context.Context, how Promotion) error {
	if how == Planned {
		_, err := s.do(ctx, "CLUSTER", "FAILOVER")
		return err
	}
	return s.failOverWithoutMaster(ctx, string(how), nil)
}

// TakeOver promotes a replica immediately, without an election. In the same pipeline, so that no
// client intervenes, it assigns the master's slots that were unknown to the replica and restores
// the migrating slots, which map to target IDs. The server rejects slots that have already moved.
// Like a forced Promote, it fails if the promotion could delete keys.
func (s *Server) TakeOver(ctx context.Context, unknown fleet.Slots, migrating map[int]string) error {
	var then [][]any
	if len(unknown) > 0 {
		v, _, err := s.Cluster(ctx)
		if err != nil {
			return err
		}
		then = forSlots("SETSLOT", unknown, "NODE", v.Myself)
	}
	for _, slot := range slices.Sorted(maps.Keys(migrating)) {
		then = append(then, command("CLUSTER", "SETSLOT", slot, "MIGRATING", migrating[slot]))
	}
	return s.failOverWithoutMaster(ctx, "TAKEOVER", unknown, then...)
}

// failOverWithoutMaster sends the corrections of the slot map, CLUSTER FAILOVER and then in one pipeline, so that no
// gossip intervenes. own are slots that are known to belong to the replica's shard.
func (s *Server) failOverWithoutMaster(ctx context.Context, mode string, own fleet.Slots, then ...[]any) error {
	first, err := s.slotMapCorrections(ctx, own)
	if err != nil {
		return err
	}
	replies, err := s.pipeline(ctx, slices.Concat(first, [][]any{command("CLUSTER", "FAILOVER", mode)}, then)...)
	if err != nil {
		return err
	}
	return s.wrapError("CLUSTER FAILOVER", replies[len(first)].Err())
}

// slotMapCorrections returns the commands after which a replica keeps its shard's keys when it is promoted. Valkey then
// deletes the keys of the slots that it assigns to other masters, and claims the unassigned slots in which it has keys.
// A replica refuses SETSLOT, so the slots that it assigns wrongly are unassigned.
func (s *Server) slotMapCorrections(ctx context.Context, own fleet.Slots) (commands [][]any, _ error) {
	in, err := s.Observe(ctx)
	if err != nil || in.Engine != string(fleet.EngineValkey) || in.Keys == 0 {
		return nil, err
	}
	v, _, err := s.Cluster(ctx)
	if err != nil || !v.Self().Replica {
		return nil, err
	}
	others := slices.DeleteFunc(slices.Clone(v.Nodes), func(n nodesconf.Node) bool { return n.ID == v.Self().Follows })
	var foreign fleet.Slots
	for _, n := range others {
		foreign = foreign.With(n.Slots)
	}
	counts, err := Mover{s}.KeyCounts(ctx, foreign.Without(v.Open())) // it keeps the keys that its master was importing
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(counts, func(_ int, keys int64) bool { return keys == 0 })
	atRisk := fleet.SlotsOf(slices.Collect(maps.Keys(counts))...)
	for _, n := range others {
		slots := atRisk.Common(n.Slots)
		claimed, err := s.claimedBy(ctx, v, n, slots.Without(own))
		if err != nil {
			return nil, fmt.Errorf("%s was not promoted, because it would delete its keys in slots %s, "+
				"which it assigns to %s: %w", s.addr, slots.Brief(), n.Addr, err)
		}
		for _, r := range slots.Without(claimed) {
			commands = append(commands, command("CLUSTER", "DELSLOTSRANGE", r.First, r.Last))
		}
	}
	return commands, nil
}

// claimedBy returns those of slots that master confirms as its own. The replica with view v has only leftovers of them,
// and taking them would make master delete its keys. It fails if a third shard may own any of the rest.
func (s *Server) claimedBy(
	ctx context.Context, v nodesconf.View, master nodesconf.Node, slots fleet.Slots,
) (fleet.Slots, error) {
	if len(slots) == 0 {
		return nil, nil
	}
	peer := s.peers.server(master.Addr)
	defer func() { _ = peer.Close() }()
	theirs, _, err := peer.Cluster(ctx)
	if err == nil && theirs.Myself != master.ID {
		err = fmt.Errorf("it has the node ID %s", theirs.Myself)
	}
	if err != nil {
		return nil, fmt.Errorf("that master cannot confirm this (%w); bring it back, or replace it first", err)
	}
	for _, n := range theirs.Nodes {
		if !slices.Contains([]string{master.ID, v.Myself, v.Self().Follows}, n.ID) && len(n.Slots.Common(slots)) > 0 {
			return nil, fmt.Errorf("that master names %s as their owner; try again once they agree", n.Addr)
		}
	}
	return slots.Common(theirs.Self().Slots), nil
}
