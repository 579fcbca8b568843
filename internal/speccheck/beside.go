package speccheck

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// source is what an error comes from: a group, and what has to be the same in it for the
// error to be an old one. Only what a group can run with has a source.
type source struct {
	group string
	same  func(was, is fleet.GroupSpec) bool
}

// sameDirectives: the config sets the directives of these names, in the same words.
func sameDirectives(names ...string) func(was, is fleet.GroupSpec) bool {
	return func(was, is fleet.GroupSpec) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			values, set := was.Config[name]
			return !set || !slices.Equal(values, is.Config[name])
		})
	}
}

// Beside holds the result against the fleet as it is. What a group was made with, and
// still says in the same words, is no error, whatever an engine or a later release says
// of it: such errors become warnings. Where the machines of a group report another engine
// than the one that was asked, that was not checked.
func (r *Result) Beside(now fleet.World) {
	if now.Spec != nil {
		r.runs(now.Spec.Spec)
	}
	for _, g := range r.Spec.Groups {
		if asked := r.versions[g.EngineSpec().String()]; asked != "" && len(g.Config) > 0 {
			r.others(g, asked, now.Reports)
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
		p.Message += "; the group was made with it, so it stays"
		r.Warnings = append(r.Warnings, p)
		return true
	})
}

// others tells of nodes whose engine has another version than the one that was asked.
func (r *Result) others(g fleet.GroupSpec, asked string, reports map[string]fleet.ReportRecord) {
	for _, node := range g.Nodes {
		report := reports[node].Report
		if has, _ := report.Engine(g.EngineSpec()); has != "" && has != asked {
			r.Unchecked = append(r.Unchecked, fmt.Sprintf("the directives of group %q with %s %s, which %s has: %s was asked here; "+
				"name such a program with --%[2]s-server", g.Name, g.Engine, has, node, asked))
			return
		}
	}
}
