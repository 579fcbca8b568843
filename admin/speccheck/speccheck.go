// Package speccheck validates a spec before it is applied. It checks the file itself and tests its
// directives against the locally installed engine.
//
// It also rejects values that the engine accepts but that would be misread or break the group:
//   - numbers that overflow, lists of which only the last item applies, and duplicate aliases or buffer classes;
//   - a maxmemory, maxclients or maxmemory-clients too small for the group's own needs;
//   - a min-replicas-to-write above the number of replicas;
//   - an availability-zone that a cluster cannot store;
//   - a repl-timeout that does not exceed repl-ping-replica-period.
//
// Unchanged values that an earlier release accepted cause only a warning, except for duplicate aliases.
package speccheck

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// Result is the outcome of validating a spec.
type Result struct {
	Spec     fleet.Spec
	Warnings []fleet.Problem
	// Errors keep the spec from being used.
	Errors []fleet.Problem
	// Unchecked lists what could not be checked locally, and why.
	Unchecked []string
	// Asked lists the engines used for validation, with version and path.
	Asked []string
	// Stopped is set if the check ended early because it had found many errors.
	Stopped bool

	// sources maps errors to their causes. versions has the version of each engine used.
	sources  map[fleet.Problem]source
	versions map[string]string
}

// maxErrors is the number of errors after which no engine is started again. A start takes 10 to 20 ms.
const maxErrors = 25

// OK reports whether the spec has no errors.
func (r Result) OK() bool { return len(r.Errors) == 0 }

// File validates a spec file. Problems in the spec go into the Result. An error means that the
// check itself failed.
func File(ctx context.Context, file string, o Options) (Result, error) {
	text, err := textfile.Read(file)
	if err != nil {
		return Result{}, fmt.Errorf("reading the file: %w", err)
	}
	return Text(ctx, file, text, o)
}

// Text is like File, but takes the spec's content.
func Text(ctx context.Context, name string, text []byte, o Options) (Result, error) {
	spec, warnings, err := o.parse(name, text)
	r := Result{Spec: spec, Warnings: warnings, sources: map[fleet.Problem]source{}, versions: map[string]string{}}
	var invalid *specfile.Error
	switch {
	case errors.As(err, &invalid):
		r.Errors = invalid.Problems
		return r, nil
	case err != nil:
		return r, err
	}
	for i, g := range spec.Groups {
		r.Errors = append(r.Errors, specfile.InGroup(i, passwordProblems(g, o.Files))...)
		r.Errors = append(r.Errors, specfile.InGroup(i, trustProblems(g))...)
		r.Errors = append(r.Errors, specfile.InGroup(i, busProblems(g))...)
		r.Warnings = append(r.Warnings, specfile.InGroup(i, memoryWarnings(g))...)
		r.Warnings = append(r.Warnings, specfile.InGroup(i, portWarnings(g))...)
		r.Warnings = append(r.Warnings, specfile.InGroup(i, durabilityWarnings(g))...)
		r.add(i, checkGroupNeeds(g))
		r.parallelSyncs(i, g)
	}
	engines := o.Engines()
	var names []string
	for _, g := range spec.Groups {
		names = append(names, g.EngineSpec().String())
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, check := range []func(context.Context, *Engines, string){r.validateWithEngine, r.tryModules, r.validateUsers} {
		for _, name := range names {
			if r.continues(ctx, o) {
				check(ctx, engines, name)
			}
		}
	}
	if r.Stopped {
		r.Unchecked = append(r.Unchecked, "the remaining directives and users; correct these errors first")
	}
	if ctx.Err() != nil { // an interrupted check is inconclusive
		return r, ctx.Err()
	}
	r.Errors, r.Warnings = specfile.Locate(text, r.Errors), specfile.Locate(text, r.Warnings)
	return r, nil
}

// continues reports whether another engine is worth starting: the caller still waits, and there are few errors so far.
func (r *Result) continues(ctx context.Context, o Options) bool {
	r.Stopped = !o.Exhaustive && len(r.Errors) >= maxErrors
	return !r.Stopped && ctx.Err() == nil
}

// validateWithEngine validates the directives of all groups that use the named engine.
func (r *Result) validateWithEngine(ctx context.Context, engines *Engines, name string) {
	var at []int
	var configs []fleet.Directives
	var names []string
	for i, g := range r.Spec.Groups {
		if g.EngineSpec().String() == name && len(g.Config) > 0 {
			at, configs, names = append(at, i), append(configs, g.Config.WithModules(g.Modules)), append(names, fmt.Sprintf("%q", g.Name))
		}
	}
	if len(at) == 0 {
		return
	}
	e, err := engines.Find(ctx, name)
	var verdicts []engine.Verdict
	if limit := maxErrors; err == nil {
		if engines.paths.Exhaustive {
			limit = math.MaxInt
		}
		verdicts, err = validateUntil(ctx, e, limit, configs)
	}
	if err != nil {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("the directives of %s: %s", listNames("group", names), err))
		return
	}
	r.Asked, r.versions[name] = append(r.Asked, fmt.Sprintf("%s (%s)", e, e.Server)), e.Version.String()
	for i, v := range verdicts {
		if r.continues(ctx, engines.paths) {
			found, err := engines.checkFreeMemory(ctx, r.Spec.Groups[at[i]], v)
			if err != nil {
				r.Unchecked = append(r.Unchecked, fmt.Sprintf("the maxmemory of group %s: %s", names[i], err))
			}
			r.add(at[i], found)
		}
		problems := specfile.InGroup(at[i], v.Problems)
		for n, p := range problems {
			// Two aliases of one directive remain an error, because agents refuse to render them.
			if name := strings.TrimPrefix(v.Problems[n].Path, "config."); v.Twin(name) == "" {
				r.sources[p] = source{r.Spec.Groups[at[i]].Name, sameDirectives(name)}
			}
		}
		r.Errors = append(r.Errors, problems...)
		r.Warnings = append(r.Warnings, specfile.InGroup(at[i], v.Warnings)...)
	}
}

// listNames formats a list of names, truncated after five.
func listNames(what string, names []string) string {
	const maxNames = 5
	if len(names) > 1 {
		what += "s"
	}
	more := ""
	if n := len(names) - maxNames; n > 0 {
		names, more = names[:maxNames], fmt.Sprintf(" and %d more", n)
	}
	return what + " " + strings.Join(names, ", ") + more
}

// busProblems rejects a combination that the engine refuses only in cluster mode, which no temporary server uses.
func busProblems(g fleet.GroupSpec) []fleet.Problem {
	if !g.HasOpenBus() || !strings.EqualFold(g.Config.Value(fleet.BusProtection), "yes") {
		return nil
	}
	return []fleet.Problem{{Path: "config." + fleet.BusProtection,
		Message: `a protected cluster bus needs tls = "on"; set that, or remove this line`}}
}

// passwordProblems reads a password file as apply would.
func passwordProblems(g fleet.GroupSpec, files secret.Files) []fleet.Problem {
	if g.Password.File == "" {
		return nil
	}
	if _, err := files.Password(g.Password.File); err != nil {
		return []fleet.Problem{{Path: "password.file", Message: err.Error()}}
	}
	return nil
}

// validateUsers validates the ACL rules and password files of the users of all groups that use the named engine.
func (r *Result) validateUsers(ctx context.Context, engines *Engines, name string) {
	var at []int
	var groups []fleet.GroupSpec
	for i, g := range r.Spec.Groups {
		if g.EngineSpec().String() == name && (len(g.Users) > 0 || g.DefaultRules() != nil) {
			at, groups = append(at, i), append(groups, g)
		}
	}
	if len(at) == 0 {
		return
	}
	e, err := engines.Find(ctx, name)
	if err == nil && !groups[0].EngineSpec().Accepts(e.Name, e.Version.String()) {
		err = fmt.Errorf("%s is not installed here", groups[0].EngineSpec())
	}
	var verdicts []engine.Verdict
	if err == nil {
		verdicts, err = e.ValidateUsers(ctx, groups...)
	}
	for i := 0; i < len(groups) && r.continues(ctx, engines.paths); i++ {
		g, v, why := groups[i], engine.Verdict{}, err
		if i < len(verdicts) {
			v, why = verdicts[i], nil
		}
		if why == nil && e.Model != nil && len(v.Problems) == 0 { // only the version was checked
			why = errNotLocal
		}
		if why != nil {
			r.Unchecked = append(r.Unchecked,
				fmt.Sprintf("the users of group %q, which its nodes will validate: %s", g.Name, why))
		} else if asked := fmt.Sprintf("%s (%s)", e, e.Server); !slices.Contains(r.Asked, asked) {
			r.Asked = append(r.Asked, asked)
		}
		version := g.EngineVersion
		if version == "" && e.Version != nil {
			version = e.Version.String()
		}
		if warning := g.UndoneWrites().Warning(); warning != "" && g.LoadsAOFAsDefault(version) {
			v.Warnings = append(v.Warnings, fleet.Problem{Path: "default_user.commands", Message: warning})
		}
		for n, u := range g.Users {
			for _, p := range passwordProblems(fleet.GroupSpec{Password: u.Password}, engines.paths.Files) {
				v.Problems = append(v.Problems, fleet.Problem{Path: fmt.Sprintf("user[%d].%s", n, p.Path), Message: p.Message})
			}
		}
		r.Errors = append(r.Errors, specfile.InGroup(at[i], v.Problems)...)
		r.Warnings = append(r.Warnings, specfile.InGroup(at[i], v.Warnings)...)
	}
}
