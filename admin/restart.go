package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Gates is a list of rollout gates that parses itself as a flag.
type Gates []fleet.Gate

// Choices returns the names of all gates.
func (*Gates) Choices() []string { return gateNames(fleet.Gates()) }

// Type returns the type name for the help.
func (*Gates) Type() string { return "gates" }

// String returns the names, separated by commas.
func (g *Gates) String() string { return strings.Join(gateNames(*g), ",") }

// Set adds the gates in a comma-separated list.
func (g *Gates) Set(text string) error {
	all := gateNames(fleet.Gates())
	for name := range strings.SplitSeq(strings.ToLower(text), ",") {
		if name = strings.TrimSpace(name); !slices.Contains(all, name) {
			return fmt.Errorf("valid gates are %s, not %q%s", strings.Join(all, ", "), name, DidYouMean(name, all))
		}
		*g = append(*g, fleet.Gate(name))
	}
	return nil
}

func gateNames(gates []fleet.Gate) (names []string) {
	for _, g := range gates {
		names = append(names, string(g))
	}
	return names
}

// GateOptions selects the gates that a rollout skips.
type GateOptions struct {
	SkipGates Gates `flag:"skip-gate" help:"skip this <GATE> in a rolling restart, or several separated by commas"`
}

// SwitchoverGates selects the gates that a switchover skips. Only the copies gate applies to it.
type SwitchoverGates struct {
	SkipGates Gates `flag:"skip-gate" help:"skip this <GATE>: copies promotes a replica without comparing it with its master"`
}

// RolloutOptions are the parameters of a rolling restart.
type RolloutOptions struct {
	GateOptions
	Soak            fleet.Duration `flag:"soak" default:"30s" help:"how long the first server (the canary) must stay healthy before a rolling restart continues"`
	Deadline        fleet.Duration `flag:"deadline" default:"10m" help:"how long a rollout waits for one server, check or switchover before the group counts as failed"`
	MaxUnavailable  int            `flag:"max-unavailable" default:"5" help:"maximum number of groups with a server down at the same time during a rollout"`
	MaxFailures     int            `flag:"max-failures" help:"number of groups that may fail before a rollout halts; a failed canary always halts it"`
	MastersTogether fleet.Duration `flag:"masters-together" help:"restart the replicas of all groups first, then switch over all masters within one announced <WINDOW>, such as 30s"`
	Notice          fleet.Duration `flag:"notice" default:"1m" help:"how far in advance to announce the --masters-together window"`
}

func (o RolloutOptions) rollout(s *Session) fleet.Rollout {
	return fleet.Rollout{Soak: o.Soak, Deadline: o.Deadline, MaxUnavailable: o.MaxUnavailable, MaxFailures: o.MaxFailures,
		SkipGates: o.SkipGates, MastersTogether: o.MastersTogether, Notice: o.Notice, Extend: s.usesDefault("deadline")}
}

// shortestWindow allows for a few coordinator passes and one retry.
const shortestWindow = 5 * time.Second

func checkRollout(r fleet.Rollout) error {
	switch {
	case r.Soak < 0:
		return Usagef("--soak is %s; it must be 0 or more, such as 30s", r.Soak)
	case r.Deadline <= 0:
		return Usagef("--deadline is %s; it must be a positive duration, such as 10m", r.Deadline)
	case r.MaxUnavailable < 1 || r.MaxUnavailable > fleet.MaxUnavailable:
		return Usagef("--max-unavailable is %d; it must be between 1 and %d", r.MaxUnavailable, fleet.MaxUnavailable)
	case r.MaxFailures < 0:
		return Usagef("--max-failures is %d; it must be 0 or more", r.MaxFailures)
	case r.MastersTogether != 0 && r.MastersTogether.Std() < shortestWindow:
		return Usagef("--masters-together is %s; the switchover window must be at least %s, such as 30s", r.MastersTogether, shortestWindow)
	case r.Notice < 0:
		return Usagef("--notice is %s; it must be 0 or more, such as 5m", r.Notice)
	}
	return nil
}

// RestartRequest is the request of [Client.Restart].
type RestartRequest struct {
	Groups []string `arg:"group,optional"`
	All    bool     `flag:"all" help:"restart every group in the fleet"`
	RolloutOptions
	Confirmation
	Waiting `timeout.default:"1h"`
}

// Restart performs a rolling restart.
func (c *Client) Restart(ctx context.Context, r RestartRequest, ui UI) (_ *operation.Entry, err error) {
	s := c.Begin("restart", ui)
	defer s.end(&err)
	if r.All == (len(r.Groups) > 0) {
		return nil, Usagef("specify either group names or --all; usage: redfleet restart GROUP... [flags]")
	}
	how := r.rollout(s)
	if err := cmp.Or(r.validate(), checkRollout(how)); err != nil {
		return nil, err
	}
	if len(r.Groups) == 1 { // a group-scoped role can restart only one group per command
		s.group = r.Groups[0]
	}
	e, err := s.edit(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := restartableGroups(s.name, e.now, r.Groups, how)
	if err != nil {
		return nil, err
	}
	s.warnOfEngineBugs(e.now, groups...)
	op := s.newOperation(fleet.OperationRollout, groups)
	op.Rollout, op.Rollout.Again = how, true
	question := fmt.Sprintf("Fleet %s: %s. Each master is switched over before it restarts. Continue?", s.name, kinds.All().Describe(op))
	if err := s.confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	submitted, err := s.SubmitWith(ctx, op, fleet.Submission{Request: &op}, func() error { return e.write(ctx, e.stored.Record, op) })
	if err != nil {
		return nil, err
	}
	return entryOf(s.track(ctx, submitted, r.Waiting))
}

// restartableGroups returns the named groups, or all if none is named. It fails if any cannot be
// restarted.
func restartableGroups(name string, state fleet.State, groups []string, how fleet.Rollout) ([]string, error) {
	if state.Spec == nil || len(state.Spec.Spec.Groups) == 0 {
		return nil, fmt.Errorf("fleet %q has no groups", name)
	}
	var known, refused []string
	for _, g := range state.Spec.Spec.WithDefaults().Groups {
		if known = append(known, g.Name); len(groups) > 0 && !slices.Contains(groups, g.Name) {
			continue
		}
		why := cmp.Or(specdiff.CannotRestart(state, g), specdiff.CannotSwitchTogether(g, how))
		if state.Groups[g.Name].Phase != fleet.PhaseServing {
			why = "it is not serving yet"
		}
		if why != "" {
			refused = append(refused, fmt.Sprintf("group %q: %s", g.Name, why))
		}
	}
	for _, group := range groups {
		if !slices.Contains(known, group) {
			return nil, Usagef("fleet %q has no group %q%s", name, group, DidYouMean(group, known))
		}
	}
	if len(refused) > 0 {
		return nil, refusal(refused)
	}
	return slices.DeleteFunc(known, func(group string) bool { return len(groups) > 0 && !slices.Contains(groups, group) }), nil
}
