package engine

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Deprecated: Use Validate.
func (e Engine) Judge(ctx context.Context, configs ...fleet.Directives) ([]Verdict, error) {
	return e.Validate(ctx, configs...)
}

// Deprecated: Use ValidateUsers.
func (e Engine) JudgeUsers(ctx context.Context, users []fleet.UserSpec, topology fleet.Topology) (Verdict, error) {
	verdicts, err := e.ValidateUsers(ctx, fleet.GroupSpec{Users: users, Topology: topology})
	if err != nil {
		return Verdict{}, err
	}
	return verdicts[0], nil
}

// CheckDirectives returns the problems of a config. A failure to query the engine is a problem with the path "config".
//
// Deprecated: Use Validate.
func (e Engine) CheckDirectives(ctx context.Context, config fleet.Directives) []fleet.Problem {
	verdicts, err := e.Validate(ctx, config)
	if err != nil {
		return []fleet.Problem{{Path: "config", Message: err.Error()}}
	}
	return verdicts[0].Problems
}
