package speccheck

import (
	"context"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// checkUsers checks the password files of a group's users, and validates their ACL rules with the
// engine.
func (r *Result) checkUsers(ctx context.Context, engines *Engines, files secret.Files, i int) {
	g := r.Spec.Groups[i]
	if len(g.Users) == 0 {
		return
	}
	var v engine.Verdict
	e, err := engines.Find(ctx, g.EngineSpec().String())
	if err == nil && !g.EngineSpec().Takes(e.Name, e.Version.String()) {
		err = fmt.Errorf("%s is not installed here", g.EngineSpec())
	}
	if err == nil {
		v, err = e.JudgeUsers(ctx, g.Users, g.Topology)
	}
	if err != nil {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("the users of group %q, which its nodes will validate: %s", g.Name, err))
	} else if asked := fmt.Sprintf("%s (%s)", e, e.Server); !slices.Contains(r.Asked, asked) {
		r.Asked = append(r.Asked, asked)
	}
	for n, u := range g.Users {
		for _, p := range passwordProblems(fleet.GroupSpec{Password: u.Password}, files) {
			v.Problems = append(v.Problems, fleet.Problem{Path: fmt.Sprintf("user[%d].%s", n, p.Path), Message: p.Message})
		}
	}
	r.Errors = append(r.Errors, specfile.InGroup(i, v.Problems)...)
	r.Warnings = append(r.Warnings, specfile.InGroup(i, v.Warnings)...)
}
