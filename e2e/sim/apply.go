package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
)

var errUnchanged = errors.New("nothing to change")

// rolloutFlags returns the flags for every rollout. It skips the gates that measure the host, which
// are nondeterministic.
func rolloutFlags() fleet.Rollout {
	return fleet.Rollout{Soak: fleet.Duration(2 * time.Second), Deadline: fleet.Duration(10 * time.Minute), MaxUnavailable: 1,
		SkipGates: []fleet.Gate{fleet.GateDisk, fleet.GateFsync, fleet.GateMemory}}
}

// applyEdit models `redfleet spec show`, an edit of group main, and `redfleet apply`.
func (w *World) applyEdit(edit func(*fleet.GroupSpec)) command {
	return func(now fleet.State, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
		if now.Spec == nil || now.Groups["main"].Phase != fleet.PhaseServing && !w.schedule.Overlap.includes(adoptAction) {
			return nil, nil, errors.New("group main does not serve")
		}
		next := now.Spec.Spec
		next.Groups = slices.Clone(next.Groups)
		i := slices.IndexFunc(next.Groups, func(g fleet.GroupSpec) bool { return g.Name == "main" })
		if i < 0 {
			return nil, nil, errors.New("the spec has no group main")
		}
		g := &next.Groups[i]
		g.Config, g.Nodes, g.Sentinel.Nodes, g.Users = maps.Clone(g.Config), slices.Clone(g.Nodes), slices.Clone(g.Sentinel.Nodes), slices.Clone(g.Users)
		edit(g)
		return w.applySpec(now, next.WithDefaults(), create)
	}
}

func (w *World) applySpec(now fleet.State, next fleet.Spec, create spec.NewRequest) ([]fleet.Operation, *fleet.SpecRecord, error) {
	if wrong := operation.NewlyWrong(now.Spec.Spec, next); wrong != "" {
		return nil, nil, errors.New(wrong)
	}
	asked := specdiff.Asked{Rollout: rolloutFlags()}
	planner := spec.Planner{Validator: validateDirectives, Key: func() (secret.Key, error) { return w.key, nil },
		Files: func(string) ([]byte, error) { return []byte(manualPassword), nil }, // only an adopted group has a password file
		Usual: func(context.Context, string) (map[string]string, error) { return map[string]string{}, nil }}
	p, err := planner.Plan(w.checker.ctx, next, now, asked)
	if err != nil || len(p.Refused) > 0 {
		return nil, nil, errors.Join(err, refusal(p.Refused))
	}
	rec, changed, err := specdiff.Record(now.Spec, next, p, nil, planner.Key)
	if err == nil && !changed {
		err = errUnchanged
	}
	return withPreviousSpec(now, rec, spec.Operations(p, asked, create)...), &rec, err
}

// withPreviousSpec records the previous spec in each operation, for use by an abort.
func withPreviousSpec(now fleet.State, next fleet.SpecRecord, requests ...fleet.Operation) []fleet.Operation {
	for i, op := range requests {
		if op.Kind != fleet.OperationFailover {
			requests[i] = operation.Upon(*now.Spec, next, op)
		}
	}
	return requests
}

func refusal(reasons []string) error {
	if len(reasons) == 0 {
		return nil
	}
	return errors.New(strings.Join(reasons, "; "))
}

// validateDirectives stubs directive validation by the operator's local engine. Only restartDirective
// needs a restart.
func validateDirectives(_ context.Context, _ string, configs ...fleet.Directives) (verdicts []engine.Verdict, _ error) {
	for _, config := range configs {
		v := engine.Verdict{Settings: map[string]engine.Setting{}}
		for name, values := range config {
			v.Settings[name] = engine.Setting{Name: name, Value: strings.Join(values, " "), Live: name != restartDirective}
		}
		verdicts = append(verdicts, v)
	}
	return verdicts, nil
}
