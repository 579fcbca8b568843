// Package preflight checks a host before redfleet installs anything on it: the engine, ports,
// kernel settings, memory, disk, clocks, names, Consul, and leftovers of other installations.
//
// Each named check gathers facts and evaluates them in a pure function. The checks run concurrently
// and independently, each with a deadline. They change nothing, and bind a port only long enough to
// see that it is free. /proc, /sys and /etc are read under Input.Root, so a directory can stand in
// for a host.
//
// Gate runs the checks in the background: before a new instance is installed, and on a spare node.
package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/text"
)

// Status is the outcome of a check.
type Status string

// Check outcomes.
const (
	// OK means the check passed.
	OK Status = "ok"
	// Warning means the check found a latent problem or was inconclusive.
	Warning Status = "warning"
	// Error means the check failed, which blocks new instances.
	Error Status = "error"
	// Ignored is a warning or error that the operator suppressed.
	Ignored Status = "ignored"
	// NotApplicable means the check was skipped.
	NotApplicable Status = "not-applicable"
)

// checkTimeout bounds each check.
const checkTimeout = 6 * time.Second

// Finding is what a check observed.
type Finding struct {
	Status Status
	// Found is the observation and Do is the remedy, if any.
	Found, Do string
}

// Result is a check with its finding. Its JSON form is documented and stable.
type Result struct {
	Name string `json:"name"`
	// Status is `ok`, `warning`, `error`, `ignored` or `not-applicable`.
	Status Status `json:"status"`
	// Was is the original status of an ignored check.
	Was   Status `json:"was,omitempty"`
	Found string `json:"found"`
	// Why explains what the check prevents. Found describes the finding. Do describes the action to take, if any.
	Why string `json:"why"`
	Do  string `json:"do,omitempty"`
}

// Document holds a node's results. OK is true if no check has status Error.
type Document struct {
	// OK is true if there are no errors. Spec describes where the checked spec came from.
	OK       bool     `json:"ok"`
	Fleet    string   `json:"fleet"`
	Node     string   `json:"node"`
	Spec     string   `json:"spec"`
	Errors   int      `json:"errors"`
	Warnings int      `json:"warnings"`
	Checks   []Result `json:"checks"`
}

type check struct {
	name string
	why  string
	run  func(ctx context.Context, in *Input) Finding
}

// combine combines gather and evaluate into a check. If gather fails, the check is inconclusive and yields
// a warning rather than a pass.
func combine[F any](
	gather func(context.Context, *Input) (F, error), evaluate func(*Input, F) Finding,
) func(context.Context, *Input) Finding {
	return func(ctx context.Context, in *Input) Finding {
		facts, err := gather(ctx, in)
		switch {
		case ctx.Err() != nil:
			return Finding{Status: Warning, Found: fmt.Sprintf("the check did not complete within %v", checkTimeout),
				Do: "run redfleet preflight again; if this recurs, find out what is slowing the node down"}
		case err != nil:
			return Finding{Status: Warning, Found: "cannot check: " + err.Error(), Do: "run as root on the node itself"}
		}
		return evaluate(in, facts)
	}
}

// Names returns the names of all checks in Document order.
func Names() []string {
	all := checks()
	names := make([]string, len(all))
	for i, c := range all {
		names[i] = c.name
	}
	return names
}

// CheckNames returns an error for an unknown check name, suggesting the closest match.
func CheckNames(names []string) error {
	for _, name := range names {
		if slices.Contains(Names(), name) {
			continue
		}
		hint := ""
		if near, ok := text.Nearest(name, Names()); ok {
			hint = fmt.Sprintf("; did you mean %q?", near)
		}
		return fmt.Errorf("unknown check %q%s; valid checks are %s", name, hint, strings.Join(Names(), ", "))
	}
	return nil
}

// Run runs all checks concurrently and returns shortly after their deadline at the latest. Warnings
// and errors of the checks in ignore become Ignored. The caller must validate those names.
func Run(ctx context.Context, in *Input, ignore []string) Document {
	all := checks()
	results := make([]Result, len(all))
	var wait sync.WaitGroup
	for i, c := range all {
		wait.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, checkTimeout+in.Listen)
			defer cancel()
			f := c.run(ctx, in)
			results[i] = Result{Name: c.name, Status: f.Status, Found: f.Found, Why: c.why, Do: f.Do}
		})
	}
	wait.Wait()
	return document(in, results, ignore)
}

func document(in *Input, results []Result, ignore []string) Document {
	d := Document{OK: true, Fleet: in.Config.Fleet, Node: in.Config.Node, Spec: in.Plan.Source, Checks: results}
	for i := range results {
		r := &results[i]
		if slices.Contains(ignore, r.Name) && (r.Status == Warning || r.Status == Error) {
			r.Was, r.Status = r.Status, Ignored
		}
		switch r.Status {
		case Error:
			d.OK = false
			d.Errors++
		case Warning:
			d.Warnings++
		}
	}
	return d
}

func ok(format string, args ...any) Finding {
	return Finding{Status: OK, Found: fmt.Sprintf(format, args...)}
}

func none(format string, args ...any) Finding {
	return Finding{Status: NotApplicable, Found: fmt.Sprintf(format, args...)}
}

func warn(do, format string, args ...any) Finding {
	return Finding{Status: Warning, Found: fmt.Sprintf(format, args...), Do: do}
}

func fail(do, format string, args ...any) Finding {
	return Finding{Status: Error, Found: fmt.Sprintf(format, args...), Do: do}
}
