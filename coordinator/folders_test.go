package coordinator

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/clerk"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// TestFoldersEndWithTheRightToThem checks that per-group records become invalid if the coordinator
// may no longer write them, and that it keeps forming groups.
func TestFoldersEndWithTheRightToThem(t *testing.T) {
	t.Parallel()
	s := newScene(t, 3)
	var denied atomic.Bool
	s.start(func(_ context.Context, l effect.Label, _ effect.Point) error {
		if l == clerk.LabelFile && denied.Load() {
			return consul.ErrDenied
		}
		return nil
	})
	folder := func() error {
		_, err := records.LoadGroupState(t.Context(), s.client, "shop", "g0", time.Now())
		return err
	}
	s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(1, 3)}})
	s.waitFor("the group is filed", func() bool { return folder() == nil })
	denied.Store(true)
	s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(2, 3)}})
	s.waitFor("nobody keeps its folder", func() bool { return errors.Is(folder(), consul.ErrUnavailable) })
	s.apply(fleet.SpecRecord{Spec: fleet.Spec{Groups: groups(3, 3)}})
	s.waitFor("it forms groups all the same", func() bool { return s.formed(3, 3) })
	if terms := s.log.count("this coordinator is now the leader"); terms != 2 {
		t.Errorf("%d terms", terms)
	}
}
