//go:build integration

package clusterjobs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestSourceLearnsTheNewOwnerOverTheBus checks that CLUSTER SETSLOT does not overtake the target's packets (hazard R9).
func TestSourceLearnsTheNewOwnerOverTheBus(t *testing.T) {
	masters := proxytest.Cluster(t, 2)
	r := openRunner(t, masters)
	source, target := r.Layout.Members()[0].ID, r.Layout.Members()[1].ID
	var taken, given time.Time
	r.Effects = effect.New(func(ctx context.Context, l effect.Label, at effect.Point) error {
		switch {
		case at == effect.Before && l == LabelSlotTake:
			masters[1].Do("CLUSTER", "FORGET", source) // no broadcast reaches the source, only replies to its pings
			taken = time.Now()
		case at == effect.Before && l == LabelSlotGive:
			if given = time.Now(); r.Views(ctx)[source].Self().Slots.Has(1) && given.Sub(taken) < agreementTimeout {
				t.Error("the source is notified of the new owner before it could learn that over the bus")
			}
		}
		return nil
	})
	if err := r.MoveKeys(t.Context(), fleet.SlotsOf(1), source, target); err != nil || taken.IsZero() || given.IsZero() {
		t.Fatalf("error %v; the slot was taken at %v and given at %v", err, taken, given)
	}
}

// TestSlowPreparationLeavesTimeToMove checks that a job makes progress however long its first calls take.
func TestSlowPreparationLeavesTimeToMove(t *testing.T) {
	t.Parallel()
	masters := proxytest.Cluster(t, 2)
	masters[0].Do("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	r, delayed := openRunner(t, masters), false
	r.Effects = effect.New(func(ctx context.Context, l effect.Label, at effect.Point) error {
		if at != effect.After || l != LabelSlotFunctions {
			return nil
		}
		delayed = true
		return sleep(ctx, moveDuration)
	})
	progress, err := r.move(t.Context(), fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: fleet.SlotsOf(1), From: 1, To: 2}}, ByKeys: true})
	if err != nil || !delayed || progress.Slots != 1 {
		t.Errorf("delayed: %t, progress %+v, error %v", delayed, progress, err)
	}
}

// TestKeysInForeignSlotsStopAMove checks that slots stay on a master on which a module may have stored such keys.
func TestKeysInForeignSlotsStopAMove(t *testing.T) {
	t.Parallel()
	masters := proxytest.Cluster(t, 2)
	r, slot := openRunner(t, masters), fleet.SlotOf("a")
	r.HasModules = true
	if found, err := r.ForeignKeys(t.Context()); err != nil || len(found) > 0 {
		t.Fatalf("an empty cluster: %q, %v", found, err)
	}
	masters[0].Do("CLUSTER", "SETSLOT", slot, "IMPORTING", r.Layout.Members()[1].ID)
	masters[0].Do("SET", "b", "in its own slot")
	masters[0].Do("RESTORE-ASKING", "a", 0, masters[0].Do("DUMP", "b"))
	masters[0].Do("CLUSTER", "SETSLOT", slot, "STABLE")
	if found, err := r.ForeignKeys(t.Context()); err != nil || len(found) != 1 || !strings.Contains(found[0], "has 1 key in slots") {
		t.Errorf("found %q, %v", found, err)
	}
	away := fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: fleet.SlotsOf(1), From: 1, To: 2}}}
	if _, err := r.Preflight(t.Context(), away, time.Second); !errors.Is(err, slotmove.ErrCannot) {
		t.Errorf("the plan: %v", err)
	}
	if progress, err := r.move(t.Context(), away); !errors.Is(err, slotmove.ErrCannot) || progress.Slots > 0 {
		t.Errorf("the move: %+v, %v", progress, err)
	}
	towards := fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: fleet.SlotsOf(fleet.SlotCount - 1), From: 2, To: 1}}}
	if _, err := r.Preflight(t.Context(), towards, time.Second); err != nil {
		t.Errorf("a move to that master: %v", err)
	}
	r.HasModules = false
	if _, err := r.Preflight(t.Context(), away, time.Second); err != nil {
		t.Errorf("without modules: %v", err)
	}
}

// TestSourceServesClientsBetweenTransfers checks that a round trip follows each transfer, except a small one.
func TestSourceServesClientsBetweenTransfers(t *testing.T) {
	t.Parallel()
	masters := proxytest.Cluster(t, 2)
	for tag, keys := range map[string]int{"b": 200 + yieldKeys, "c": yieldKeys - 1} {
		for i := range keys {
			masters[0].Do("SET", fmt.Sprintf("{%s}%d", tag, i), i)
		}
	}
	r := openRunner(t, masters)
	masters[0].Do("CONFIG", "RESETSTAT")
	slots := fleet.SlotsOf(fleet.SlotOf("b"), fleet.SlotOf("c"))
	errtest.Must(t, r.MoveKeys(t.Context(), slots, r.Layout.Members()[0].ID, r.Layout.Members()[1].ID))
	stats := fmt.Sprint(masters[0].Do("INFO", "commandstats"))
	if !strings.Contains(stats, "cmdstat_migrate:calls=4,") || !strings.Contains(stats, "cmdstat_ping:calls=3,") {
		t.Errorf("want 4 calls of MIGRATE and 3 of PING:\n%s", stats)
	}
}
