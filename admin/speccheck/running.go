package speccheck

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// source identifies an error's group and tests whether the offending settings are unchanged. Only
// errors that a group can run with have a source.
type source struct {
	group string
	same  func(was, is fleet.GroupSpec) bool
}

// sameDirectives returns a test that the named directives are set and unchanged.
func sameDirectives(names ...string) func(was, is fleet.GroupSpec) bool {
	return func(was, is fleet.GroupSpec) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			values, set := was.Config[name]
			return !set || !slices.Equal(values, is.Config[name])
		})
	}
}

// ForRunningFleet adjusts the result for the running fleet. Errors in unchanged settings of existing groups
// become warnings, even if a newer engine or release rejects them. A group whose nodes run a
// different engine version than the one consulted is listed as unchecked.
func (r *Result) ForRunningFleet(now fleet.State) {
	if now.Spec != nil {
		r.runs(now.Spec.Spec)
	}
	for _, g := range r.Spec.Groups {
		if asked := r.versions[g.EngineSpec().String()]; asked != "" && len(g.Config) > 0 {
			r.noteOtherVersions(g, asked, now.Reports)
		}
	}
}

func (r *Result) runs(now fleet.Spec) {
	r.Errors = slices.DeleteFunc(r.Errors, func(p fleet.Problem) bool {
		from, ok := r.sources[fleet.Problem{Path: p.Path, Message: p.Message}]
		was, runs := now.Group(from.group)
		is, _ := r.Spec.Group(from.group)
		if !ok || !runs || !from.same(was, is) {
			return false
		}
		p.Message += "; allowed because the group already has this setting"
		r.Warnings = append(r.Warnings, p)
		return true
	})
}

// noteOtherVersions adds an Unchecked entry if a node's engine version differs from asked.
func (r *Result) noteOtherVersions(g fleet.GroupSpec, asked string, reports map[string]fleet.ReportRecord) {
	for _, node := range g.Nodes {
		report := reports[node].Report
		if has, _ := report.Engine(g.EngineSpec()); has != "" && has != asked {
			r.Unchecked = append(r.Unchecked, fmt.Sprintf("the directives of group %q with %s %s, which is installed on %s: version %s "+
				"was used here; specify a matching binary with --%[2]s-server", g.Name, g.Engine, has, node, asked))
			return
		}
	}
}
