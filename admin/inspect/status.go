// Package inspect implements the commands that show a fleet: its status and checks, its history, its load and clients,
// the comparison of replicas, and the support report.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/coordinator/operation/replace/spare"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// StatusRequest is the request of [Status].
type StatusRequest struct {
	Group string `arg:"group,optional"`
	Watch bool   `flag:"watch,w" help:"watch for changes (with -o json, one document per line)"`
}

// Status returns the state of the groups. With Watch, it shows an [Update] for each change and returns no result.
func Status(ctx context.Context, c *admin.Client, r StatusRequest, ui admin.UI) (_ *fleetstatus.Status, err error) {
	s := c.Begin("status", ui)
	defer s.End(&err)
	state, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	consulHealth := func() *fleet.ConsulHealth { return ConsulHealth(ctx, s) }
	status := func(state admin.State) *fleetstatus.Status {
		result := statusOf(s, state.WithProxies(), r.Group)
		result.Consul = consulHealth()
		return result
	}
	if r.Watch {
		var stop func()
		consulHealth, stop = followConsulHealth(ctx, s)
		defer stop()
		return nil, admin.ShowUpdates(ctx, s, state, status)
	}
	for _, problem := range state.Records.Problems {
		s.Progressf("warning: %s", problem)
	}
	for name, p := range state.Records.Proxies {
		if p.Problem != "" {
			s.Progressf("warning: %s; if that proxy is no longer running: redfleet proxy forget %s", p.Problem, name)
		}
	}
	result := status(state)
	result.Stats = statusStats(ctx, s, state.Only(r.Group))
	return result, nil
}

// statusOf returns the status of one group, or of all if group is empty.
func statusOf(s *admin.Session, state admin.State, group string) *fleetstatus.Status {
	shown := state.Only(group)
	status := fleetstatus.NewStatus(state.Name, shown.Groups).WithFleet(shown.Records)
	status.Alerts = firingAlerts(state, group)
	if !s.IsGroupScoped() { // a group's token cannot see the spares
		status.Replacements, status.Advice = spare.Status(state.Records, group), spare.Advice(state.Records, group)
	}
	return &status
}

// NodesRequest is the request of [Nodes].
type NodesRequest struct{}

// Nodes lists the nodes and their instances.
func Nodes(ctx context.Context, c *admin.Client, _ NodesRequest, ui admin.UI) (_ *fleetstatus.Nodes, err error) {
	s := c.Begin("nodes", ui)
	defer s.End(&err)
	state, err := s.Load(ctx)
	if err != nil {
		return nil, err
	}
	nodes := fleetstatus.NewNodes(state.Name, state.Records)
	if !slices.ContainsFunc(nodes.Nodes, func(n fleetstatus.Node) bool { return n.Stale }) {
		return &nodes, nil
	}
	entries, _, _ := readEvents(ctx, s, "") // without them, the last reports give the times
	return new(nodes.WithOfflineSince(state.Records, records.Events(fleet.KeysOf(state.Name), "", entries))), nil
}

// VerifyRequest is the request of [Verify].
type VerifyRequest struct {
	Group         string `arg:"group,optional"`
	Certificate   string `flag:"certificate,local" help:"also check whether the group accepts the client certificate in <FILE>, and if not, why"`
	admin.Waiting `timeout.default:"5m" wait.help:"wait until all checks pass, and show those still failing"`
	Given         param.Given
}

// Verify runs the health checks. If one fails, it returns the checks and an error with ExitCheckFailed.
func Verify(ctx context.Context, c *admin.Client, r VerifyRequest, ui admin.UI) (_ *fleetstatus.Verdict, err error) {
	s := c.Begin("verify", ui)
	defer s.End(&err)
	var groups []string
	switch err := r.Validate(); {
	case err != nil:
		return nil, err
	case r.Group != "":
		groups = []string{r.Group}
	case r.Given.Has("group"): // probably an unset shell variable
		return nil, admin.Usagef("the group name is empty")
	case r.Certificate != "":
		return nil, admin.Usagef("--certificate requires a group: redfleet verify GROUP --certificate FILE")
	}
	state, err := s.LoadGroup(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	v := probeProxies(ctx, s, state, checks(state, true, groups))
	if r.Wait && !v.OK {
		ctx, cancel := s.WithTimeout(ctx, r.Timeout, groups...)
		defer cancel()
		if v, err = AwaitChecks(ctx, s, state, true, groups...); err != nil {
			return nil, err
		}
	}
	warnOfForeignKeys(ctx, s, state.Records, groups)
	WarnOfEngineBugs(s, state.Records, groups...)
	s.ShowWarnings(fleetstatus.ConsulWarnings(ConsulHealth(ctx, s)))
	if r.Certificate != "" {
		check, err := security.CheckCertificate(ctx, s, r.Group, r.Certificate)
		if err != nil {
			return nil, err
		}
		v.Checks, v.OK = append(v.Checks, check), v.OK && check.OK
	}
	if !v.OK {
		return &v, admin.WithCode(admin.ExitCheckFailed, nil)
	}
	return &v, nil
}

// checks evaluates the groups, or all if none is named. With daemons, it includes the proxies and daemon binaries.
func checks(s admin.State, daemons bool, groups []string) fleetstatus.Verdict {
	if !daemons {
		return fleetstatus.New(s.Records, fleetstatus.WithBackups(s.Groups), groups...)
	}
	return checks(s.WithProxies(), false, groups).WithBinaries(s.Records, groups...)
}

var errVerified = errors.New("all checks pass")

// startupGrace is how long an apply names only the stage of a new group. Until then, failing checks are normal.
const startupGrace = 10 * time.Second

// AwaitChecks watches the fleet, starting from first, until the checks pass or ctx is done, and returns the last result.
func AwaitChecks(
	ctx context.Context, s *admin.Session, first admin.State, daemons bool, groups ...string,
) (v fleetstatus.Verdict, err error) {
	var last []string
	began := time.Now()
	err = s.Watch(ctx, first, func(state admin.State) error {
		for _, name := range groups { // a group can be removed during the wait
			if err := state.CheckGroup(name); err != nil {
				return err
			}
		}
		if v = checks(state, daemons, groups); v.OK && daemons {
			v = probeProxies(ctx, s, state, v)
		}
		if v.OK && !aboutToServe(state.Records, groups) {
			return errVerified
		}
		now := describeFailures(v, state.Groups, groups, !daemons && time.Since(began) < startupGrace)
		if admin.IsLeaderless(state.Records) {
			now = append(now, admin.NoLeader)
		}
		for _, line := range now {
			if !slices.Contains(last, line) {
				s.UI.Progress(line)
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
