package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"

	rehearsal "github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
)

// startTimeout is how long the coordinator has to start a switchover before the CLI runs it locally.
const startTimeout = 10 * time.Second

// switchoverTimeout is the time allowed to inspect the group and switch over.
const switchoverTimeout = time.Minute

// moveMaster requests a switchover from the coordinator, so that it completes even if the terminal
// closes. Without a leader, it runs the switchover locally.
func (s *Session) moveMaster(ctx context.Context, o rehearsal.Options) (drill.Switched, error) {
	lease, _, err := o.Client.Get(ctx, fleet.KeysOf(o.Fleet).Lease())
	if err != nil {
		return drill.Switched{}, err
	}
	if lease.Session == "" {
		return rehearsal.Failover(ctx, o)
	}
	r, err := s.submit(ctx, switchoverRequest(o))
	if err != nil {
		return drill.Switched{}, err
	}
	d, err := s.followFailover(ctx, o, r)
	if ctx.Err() != nil {
		_ = s.withdraw(ctx, r) // cancel the request unless it has started
	}
	return d, err
}

// switchoverRequest returns the switchover request for o.
func switchoverRequest(o rehearsal.Options) fleet.Request {
	r := operation.New(ulid.Make().String(), o.Who, time.Now(), fleet.RequestFailover, []string{o.Group})
	r.Node, r.To, r.Force, r.Within, r.Drill = o.From, o.To, o.Force, fleet.Duration(o.Timeout), o.Drill
	return r
}

// followFailover waits for a requested switchover. If the coordinator does not start it (it may be
// too old, lack a permission or be unable to reach the group), the switchover runs locally, with
// fresh checks and under the same lock.
func (s *Session) followFailover(ctx context.Context, o rehearsal.Options, r fleet.Request) (drill.Switched, error) {
	r, err := s.follow(ctx, r, startTimeout, func(fleet.Request) bool { return false }, isStarted)
	if !isStarted(r) && ctx.Err() == nil {
		if err := s.withdraw(ctx, r); err == nil {
			return rehearsal.Failover(ctx, o)
		} else if !errors.Is(err, errStarted) {
			return drill.Switched{}, err
		}
	}
	following, within := ctx, o.Timeout+switchoverTimeout
	if o.Drill != "" && isStarted(r) { // a drill keeps its lock and clients until the master has moved
		following, within = context.WithoutCancel(ctx), switchoverTimeout
	}
	if !isDone(r) && following.Err() == nil {
		r, err = s.follow(following, r, within, isOpen, isDone)
	}
	switch {
	case !isDone(r) && o.Drill != "" && isStarted(r): // the drill's clients observe the outcome
		return drill.Switched{Warnings: []string{err.Error()}}, nil
	case !isDone(r) && ctx.Err() != nil:
		return drill.Switched{}, WithCode(ExitUnreachable, errors.New("stopped waiting; the switchover continues in the background; "+
			"see: redfleet operations"))
	case !isDone(r), o.To != "" && r.Result == nil: // only a coordinator can choose the target
		return drill.Switched{}, err
	}
	d, err := switchoverResult(r)
	if d.Group == "" && err == nil {
		return rehearsal.Failover(ctx, o)
	}
	return d, err
}

// switchoverResult returns the result of a completed switchover request, or zero values if the coordinator
// never started it.
func switchoverResult(r fleet.Request) (drill.Switched, error) {
	var result failover.Result
	if r.Result != nil {
		if err := json.Unmarshal(r.Result, &result); err != nil {
			return drill.Switched{}, fmt.Errorf("cannot decode the result of operation %s: %w", r.ID, err)
		}
	}
	switch {
	case result.Switched.Group == "":
		return drill.Switched{}, nil
	case result.Lossy:
		return result.Switched, &remoteError{result.Error, switchover.ErrLeft}
	case result.Unchanged:
		return result.Switched, &remoteError{result.Error, switchover.ErrUnchanged}
	case result.Error != "":
		return result.Switched, errors.New(result.Error)
	}
	return result.Switched, nil
}

// remoteError pairs the coordinator's error text with an error from package switchover.
type remoteError struct {
	text string
	is   error
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Unwrap() error { return e.is }
