package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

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
	SkipGates Gates `flag:"skip-gate" help:"skip this <GATE>; with copies, a replica is promoted without a comparison with its master. Gates"`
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

// Rollout returns the options as an operation stores them.
func (o RolloutOptions) Rollout(s *Session) fleet.Rollout {
	return fleet.Rollout{Soak: o.Soak, Deadline: o.Deadline, MaxUnavailable: o.MaxUnavailable, MaxFailures: o.MaxFailures,
		SkipGates: o.SkipGates, MastersTogether: o.MastersTogether, Notice: o.Notice, Extend: s.UsesDefault("deadline")}
}

// shortestWindow allows for a few coordinator passes and one retry.
const shortestWindow = 5 * time.Second

// CheckRollout returns a usage error for an option that is out of range.
func CheckRollout(r fleet.Rollout) error {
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
