package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation/replace/spare"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// StatusRequest is the request of [Client.Status].
type StatusRequest struct {
	Group string `arg:"group,optional"`
	Watch bool   `flag:"watch,w" help:"watch for changes (with -o json, one document per line)"`
}

// Status returns the state of the groups. With Watch, it shows an [Update] for each change and returns no result.
func (c *Client) Status(ctx context.Context, r StatusRequest, ui UI) (_ *fleetstatus.Status, err error) {
	s := c.Begin("status", ui)
	defer s.end(&err)
	state, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	consulHealth := func() *fleet.ConsulHealth { return s.consulHealth(ctx) }
	status := func(state State) *fleetstatus.Status {
		result := s.statusOf(state.withProxies(), r.Group)
		result.Consul = consulHealth()
		return result
	}
	if r.Watch {
		var stop func()
		consulHealth, stop = s.followConsulHealth(ctx)
		defer stop()
		return nil, showUpdates(ctx, s, state, status)
	}
	for _, problem := range state.Records.Problems {
		s.progressf("warning: %s", problem)
	}
	for name, p := range state.Records.Proxies {
		if p.Problem != "" {
			s.progressf("warning: %s; if that proxy is no longer running: redfleet proxy forget %s", p.Problem, name)
		}
	}
	result := status(state)
	result.Stats = s.statusStats(ctx, state.only(r.Group))
	return result, nil
}

// statusOf returns the status of one group, or of all if group is empty.
func (s *Session) statusOf(state State, group string) *fleetstatus.Status {
	shown := state.only(group)
	status := fleetstatus.NewStatus(state.Name, shown.Groups).WithFleet(shown.Records)
	if !s.groupScoped() { // a group's token cannot see the spares
		status.Replacements, status.Advice = spare.Status(state.Records, group), spare.Advice(state.Records, group)
	}
	return &status
}

// showUpdates shows the result for each state in which it differs, until ctx is canceled, which is not an error.
func showUpdates[T any](ctx context.Context, s *Session, first State, result func(State) *T) error {
	var last []byte
	err := s.Watch(ctx, first, func(state State) error {
		now := result(state)
		encoded, err := json.Marshal(now)
		if err != nil || bytes.Equal(encoded, last) {
			return err
		}
		last = encoded
		return s.ui.Show(Update{now})
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// NodesRequest is the request of [Client.Nodes].
type NodesRequest struct{}

// Nodes lists the nodes and their instances.
func (c *Client) Nodes(ctx context.Context, _ NodesRequest, ui UI) (_ *fleetstatus.Nodes, err error) {
	s := c.Begin("nodes", ui)
	defer s.end(&err)
	state, err := s.Load(ctx)
	if err != nil {
		return nil, err
	}
	return new(fleetstatus.NewNodes(state.Name, state.Records)), nil
}

// VerifyRequest is the request of [Client.Verify].
type VerifyRequest struct {
	Group       string `arg:"group,optional"`
	Certificate string `flag:"certificate,local" help:"also check whether the group accepts the client certificate in <FILE>, and if not, why"`
	Waiting     `timeout.default:"5m" wait.help:"wait until all checks pass, and show those still failing"`
	Given       param.Given
}

// Verify runs the health checks. If one fails, it returns the checks and an error with ExitCheckFailed.
func (c *Client) Verify(ctx context.Context, r VerifyRequest, ui UI) (_ *fleetstatus.Verdict, err error) {
	s := c.Begin("verify", ui)
	defer s.end(&err)
	var groups []string
	switch err := r.validate(); {
	case err != nil:
		return nil, err
	case r.Group != "":
		groups = []string{r.Group}
	case r.Given.Has("group"): // probably an unset shell variable
		return nil, Usagef("the group name is empty")
	case r.Certificate != "":
		return nil, Usagef("--certificate requires a group: redfleet verify GROUP --certificate FILE")
	}
	state, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	v := s.probeProxies(ctx, state, state.checks(true, groups))
	if r.Wait && !v.OK {
		ctx, cancel := s.withTimeout(ctx, r.Timeout, groups...)
		defer cancel()
		if v, err = s.awaitChecks(ctx, state, true, groups...); err != nil {
			return nil, err
		}
	}
	s.warnOfForeignKeys(ctx, state.Records, groups)
	s.warnOfEngineBugs(state.Records, groups...)
	s.showWarnings(fleetstatus.ConsulWarnings(s.consulHealth(ctx)))
	if r.Certificate != "" {
		check, err := s.checkCertificate(ctx, r.Group, r.Certificate)
		if err != nil {
			return nil, err
		}
		v.Checks, v.OK = append(v.Checks, check), v.OK && check.OK
	}
	if !v.OK {
		return &v, WithCode(ExitCheckFailed, nil)
	}
	return &v, nil
}

// checks evaluates the groups, or all if none is named. With daemons, it includes the proxies and daemon binaries.
func (s State) checks(daemons bool, groups []string) fleetstatus.Verdict {
	if !daemons {
		return fleetstatus.New(s.Records, fleetstatus.WithBackups(s.Groups), groups...)
	}
	return s.withProxies().checks(false, groups).WithBinaries(s.Records, groups...)
}

var errVerified = errors.New("all checks pass")

// startupGrace is how long an apply names only the stage of a new group. Until then, failing checks are normal.
const startupGrace = 10 * time.Second

// awaitChecks watches the fleet, starting from first, until the checks pass or ctx is done, and returns the last result.
func (s *Session) awaitChecks(ctx context.Context, first State, daemons bool, groups ...string) (v fleetstatus.Verdict, err error) {
	var last []string
	began := time.Now()
	err = s.Watch(ctx, first, func(state State) error {
		for _, name := range groups { // a group can be removed during the wait
			if err := state.CheckGroup(name); err != nil {
				return err
			}
		}
		if v = state.checks(daemons, groups); v.OK && daemons {
			v = s.probeProxies(ctx, state, v)
		}
		if v.OK && !aboutToServe(state.Records, groups) {
			return errVerified
		}
		now := describeFailures(v, state.Groups, groups, !daemons && time.Since(began) < startupGrace)
		if leaderless(state.Records) {
			now = append(now, NoLeader)
		}
		for _, line := range now {
			if !slices.Contains(last, line) {
				s.ui.Progress(line)
			}
		}
		last = now
		return nil
	})
	if errors.Is(err, errVerified) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		err = nil
	}
	return v, err
}

// aboutToServe reports whether the leader has yet to mark a selected group as serving. The checks
// pass slightly earlier, while commands that need a serving group would still refuse it.
func aboutToServe(state fleet.State, only []string) bool {
	if state.Leader == nil || *state.Leader == "" {
		return false
	}
	for name, g := range state.Groups {
		if g.Phase != fleet.PhaseServing && (len(only) == 0 || slices.Contains(only, name)) {
			return true
		}
	}
	return false
}

// describeFailures returns a line for each failed fleet-level check, followed by the reason for each
// unhealthy group. With brief, a group that is starting or verifying gets only that stage.
func describeFailures(v fleetstatus.Verdict, all []fleet.Assessment, only []string, brief bool) (lines []string) {
	for _, c := range v.Failed() {
		switch {
		case c.Group == "":
			lines = append(lines, c.Name+": "+c.Seen)
		case c.Name == fleetstatus.CheckProxies, c.Name == fleetstatus.CheckVirtualAddress, c.Name == fleetstatus.CheckBackups:
			lines = append(lines, c.Group+": "+c.Name+": "+c.Seen) // not covered by the group's reason
		}
	}
	for _, a := range all {
		switch failed := slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return !c.OK }); {
		case !failed || len(only) > 0 && !slices.Contains(only, a.Name):
		case brief && a.State == fleet.GroupStarting:
			lines = append(lines, a.Name+": starting its instances")
		case brief && a.State == fleet.GroupVerifying:
			lines = append(lines, a.Name+": verifying its health")
		default:
			lines = append(lines, fmt.Sprintf("%s: %s: %s", a.Name, a.State, a.Reason))
		}
	}
	return lines
}
