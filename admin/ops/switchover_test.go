package ops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	decide "github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestWhichSwitchoversRunLocally checks that the command line takes over from a coordinator, but not from an operator.
func TestWhichSwitchoversRunLocally(t *testing.T) {
	t.Parallel()
	request := newSwitchover(admintest.NewSite(t).Session(), "main", "n1", time.Minute)
	aborted, _, err := kinds.All().Abort(fleet.State{}, request, "bob")
	errtest.Must(t, err)
	refused, _ := operation.Finish(fleet.State{}, request, true, "not supported")
	for want, stored := range map[string]fleet.Operation{
		"bob aborted":    aborted,
		"bob paused":     errtest.Value(kinds.All().Pause(request, "bob")),
		"no coordinator": refused.Operations[0],
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s := admintest.NewSite(t)
			s.Put(s.Keys.Operation(request.ID), stored)
			_, err := followSwitchover(t.Context(), s.Session(), request)
			if !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, errNoCoordinator) != (want == "no coordinator") {
				t.Errorf("got the error %q", err)
			}
		})
	}
}

// TestExitCodeOfAnInterruptedSwitchover checks that exit code 1 still means that nothing was changed.
func TestExitCodeOfAnInterruptedSwitchover(t *testing.T) {
	if got := admin.ExitCode(switchoverError(decide.Result{}, context.Canceled)); got != admin.ExitUnreachable {
		t.Errorf("after the master has moved: %d", got)
	}
	if got := admin.ExitCode(switchoverError(decide.Result{}, errors.Join(switchover.ErrUnchanged, context.Canceled))); got != 1 {
		t.Errorf("before the master has moved: %d", got)
	}
}
