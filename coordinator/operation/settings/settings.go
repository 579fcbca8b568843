// Package settings implements the operation that applies changed directives to running servers.
package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// applyTimeout is how long the operation waits for servers to apply the settings. Late servers
// still get them, and the outcome states when.
const applyTimeout = 30 * time.Second

// Kind returns the settings operation.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationSettings, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next, Brief: true, Limit: applyTimeout,
		Undo: fleet.GroupSpec.WithSettingsOf,
		Describe: func(op fleet.Operation) string {
			return "new settings for " + strings.Join(op.Groups, ", ")
		},
	}
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	switch groups, others := serving(state, op); {
	case op.Phase == fleet.OperationPending && slices.ContainsFunc(groups, state.InRollout):
		return leaveToRollout(state, op)
	case len(groups) == 0:
		return operation.Finish(state, op, true, "no longer serving: "+strings.Join(others, ", ")+"; nothing was changed")
	case op.Phase == fleet.OperationPending:
		return beginChange(state, op, groups)
	default:
		return finishWhenApplied(state, op, groups, others, o.Late)
	}
}

// leaveToRollout drops the groups that also have a rollout. Their spec may now include directives
// that need a restart, and the rollout applies all directives.
func leaveToRollout(state fleet.State, op fleet.Operation) (operation.Step, bool) {
	rest := slices.DeleteFunc(slices.Clone(op.Groups), state.InRollout)
	if len(rest) == 0 {
		return operation.Finish(state, op, false, "the rollout of "+strings.Join(op.Groups, ", ")+" will apply these settings")
	}
	op.Groups = rest
	return operation.Step{Operations: []fleet.Operation{op}}, true
}

// serving splits the request's groups into those that are serving and those that were removed or
// are being recreated.
func serving(state fleet.State, op fleet.Operation) (groups, others []string) {
	for _, name := range op.Groups {
		if _, named := state.Spec.Spec.Group(name); named && state.Groups[name].Phase == fleet.PhaseServing {
			groups = append(groups, name)
		} else {
			others = append(others, name)
		}
	}
	return groups, others
}

// beginChange copies the spec's settings to the group records, from which package plan builds the
// goals.
func beginChange(state fleet.State, op fleet.Operation, groups []string) (operation.Step, bool) {
	spec := state.Spec.Spec.WithDefaults()
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	for _, name := range groups {
		g, _ := spec.Group(name)
		rec := state.Groups[name].WithNodeTimeout(g)
		deployed := plan.DeployedSpec(state, g, rec)
		was := deployed.Config.WithChosenMemory(state.ChosenMemory(rec))
		if g.OnReplicaError != "" && deployed.OnReplicaError == "" && deployed.Topology == fleet.Sentinel {
			rec.Members = withOnReplicaError(rec.Members, deployed, g.OnReplicaError)
		}
		rec = plan.NewSettings(state, rec, g, op)
		rec.Settings.MasterFirst = redisconf.LessMemory(was.Value("maxmemory"), rec.Settings.Config.Value("maxmemory"))
		s.Groups = append(s.Groups, rec)
		s.Events = append(s.Events, operation.Event(state, name, op, "applying new settings to group "+name, "requested by an operator: operation "+op.ID))
	}
	return s, due
}

// withOnReplicaError returns the membership with that key set, ahead of the reshape that would set it. The goals then get
// it together with the synchronous level, so that no replica exits in between. Sentinels ignore it, so it is no Change.
func withOnReplicaError(was *fleet.Membership, deployed fleet.GroupSpec, response string) *fleet.Membership {
	m := fleet.Membership{Servers: deployed.Nodes, Sentinels: deployed.Sentinel.Nodes, Quorum: deployed.Sentinel.Quorum}
	if was != nil {
		m = *was
	}
	monitor := deployed.Monitor()
	if m.Monitor != nil {
		monitor = *m.Monitor
	}
	monitor.OnReplicaError = response
	m.Monitor, m.SentinelPort = &monitor, deployed.Sentinel.Port
	return &m
}

// finishWhenApplied completes the operation once every running server has applied or rejected the settings.
func finishWhenApplied(fleetState fleet.State, op fleet.Operation, groups, others []string, late bool) (operation.Step, bool) {
	var asked, waits, refused []string // asked: the goal is already updated
	later := map[string][]string{}
	for _, name := range groups {
		rec := fleetState.Groups[name]
		if rec.Settings == nil {
			continue
		}
		for _, m := range health.Members(fleetState, name) {
			if m.Goal.Kind != fleet.KindRedis {
				continue
			}
			server := fmt.Sprintf("%s on %s", m.Goal.ID, m.Node)
			switch {
			case m.Goal.Settings < rec.Settings.Change:
				waits = append(waits, server)
			case !plan.Took(fleetState, m.Node, m.Goal.ID, rec.Settings.Change):
				asked = append(asked, server)
			}
			switch {
			case m.InSession() != nil && m.Last.RefusesLogin(): // its agent tries the password in redis.conf
				asked, refused = append(asked, server), append(refused, server+": "+assess.LockedOut)
			case m.Last.Redis == nil || m.Last.Redis.Settings < rec.Settings.Change:
				when := describeWhenApplied(m)
				later[when] = append(later[when], server)
			case m.Last.Redis.SettingsError != "":
				refused = append(refused, server+": "+m.Last.Redis.SettingsError)
			}
		}
	}
	if waits = append(asked, waits...); len(waits) > 0 && !late {
		return operation.Wait(op, "waiting for "+waits[0]+" to apply the new settings")
	}
	awaited := plan.AwaitedDurability(fleetState, groups...)
	if awaited != "" && !late {
		return operation.Wait(op, "waiting for "+awaited)
	}
	state := "have"
	if len(later) > 0 {
		state = "will get"
	}
	outcome := fmt.Sprintf("the servers of %s %s their new settings", strings.Join(groups, ", "), state)
	if len(others) > 0 {
		outcome += "; skipped, no longer serving: " + strings.Join(others, ", ")
	}
	if len(refused) > 0 {
		outcome += "; rejected by " + strings.Join(refused, "; ")
	}
	for _, when := range slices.Sorted(maps.Keys(later)) {
		outcome += "; " + when + ": " + strings.Join(later[when], ", ")
	}
	if awaited != "" {
		outcome += "; synchronous durability is not in effect yet: waiting for " + awaited
	}
	s, due := operation.Finish(fleetState, op, len(refused) > 0 || awaited != "", outcome)
	for _, name := range groups {
		s.Events = append(s.Events, operation.Completed(fleetState, name, op, "settings change", outcome))
	}
	return s, due
}

// describeWhenApplied describes when a server will get the settings that it lacks.
func describeWhenApplied(m health.Member) string {
	switch {
	case !m.Online():
		return "not reporting, to be updated on return"
	case m.Last.Unit.State == fleet.UnitActive:
		return "delayed, to be updated while running"
	}
	return "to be updated at the next start"
}
