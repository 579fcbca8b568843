package clusterjobs

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// HasModules returns the value of Options.HasModules for a group.
func HasModules(state fleet.State, group string) bool {
	return state.Spec != nil && slices.ContainsFunc(state.Spec.Spec.Groups, func(g fleet.GroupSpec) bool {
		return g.Name == group && len(g.Modules) > 0
	})
}

// ForeignKeys describes each master that has keys in slots that it does not own. It changes nothing.
func (r *Runner) ForeignKeys(ctx context.Context) (found []string, _ error) {
	m := r.newMigration(fleet.ClusterOperation{})
	defer m.close()
	masters, err := m.refreshViews(ctx)
	if err != nil {
		return nil, err
	}
	for _, shard := range slices.Sorted(maps.Keys(masters)) {
		text, err := m.foreignKeys(ctx, masters[shard].Myself, nil)
		if err != nil {
			return nil, err
		} else if text != "" {
			found = append(found, text)
		}
	}
	return found, nil
}

// refuseForeignKeys refuses to take slots from a master on which a module has stored keys regardless of their slots. A
// move would separate those that belong together.
func (m *migration) refuseForeignKeys(ctx context.Context, works []slotmove.Work) error {
	if !m.HasModules {
		return nil
	}
	var moving fleet.Slots
	var sources []string
	for _, w := range works {
		moving, sources = moving.With(w.Slots), append(sources, w.From)
	}
	slices.Sort(sources)
	for _, id := range slices.Compact(sources) {
		if text, err := m.foreignKeys(ctx, id, moving); err != nil {
			return err
		} else if text != "" {
			return fmt.Errorf("%w: %s", slotmove.ErrCannot, text)
		}
	}
	return nil
}

// foreignKeys describes a master's keys in slots that it does not own and that are not moving, or returns "".
func (m *migration) foreignKeys(ctx context.Context, id string, moving fleet.Slots) (string, error) {
	counts, err := m.keyCounts(ctx, id, fleet.AllSlots().Without(m.views[id].Self().Slots).Without(moving))
	var keys int64
	for _, n := range counts {
		keys += n
	}
	if keys == 0 {
		return "", err
	}
	return fmt.Sprintf("%s has %s in slots that it does not own. If a module stored them, as for a search index, moving slots "+
		"would break that data: create it again with one hash tag in all its names, such as {idx} and {idx}doc1. "+
		"To move other or leftover keys to their owners, use redfleet cluster repair", m.name(id), text.Count(int(keys), "key")), nil
}
