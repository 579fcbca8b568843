package coordinator

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/groupview"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// TestGroupRecordsEndWithThePermission checks that per-group records become invalid if the coordinator
// may no longer write them, and that it keeps forming groups.
func TestGroupRecordsEndWithThePermission(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 3)
	var denied atomic.Bool
	f.start(func(_ context.Context, l effect.Label, _ effect.Point) error {
		if l == groupview.LabelFile && denied.Load() {
			return consul.ErrDenied
		}
		return nil
	})
	dir := func() error {
		_, err := records.LoadGroupState(t.Context(), f.client, "shop", "g0", time.Now())
		return err
	}
	f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 3)}})
	f.waitFor("the group is filed", func() bool { return dir() == nil })
	denied.Store(true)
	f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 3)}})
	f.waitFor("its key prefix is no longer maintained", func() bool { return errors.Is(dir(), consul.ErrUnavailable) })
	f.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(3, 3)}})
	f.waitFor("it forms groups all the same", func() bool { return f.formed(3, 3) })
	if terms := f.log.count("this coordinator is now the leader"); terms != 2 {
		t.Errorf("%d terms", terms)
	}
}
