package view

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/docs"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/text"
)

// widthBeforeSeen is the total width of the columns before "seen".
const widthBeforeSeen = 46

// Verdict writes a table of checks and a summary line. Only failed checks show the expected state.
func Verdict(w io.Writer, v fleetstatus.Verdict, s Style) error {
	t := newTable(s, "check", "group", "result", "age", "seen")
	wrap(t, s.remainingWidth(widthBeforeSeen), 5)
	for _, c := range v.Checks {
		t.AppendRow(table.Row{c.Name, orDash(c.Group), result(c, s), Age(seconds(c.AgeS)), c.Seen})
		if !c.OK {
			t.AppendRow(table.Row{"", "", "", "", s.dim("expected: " + c.Want)})
		}
	}
	if err := write(w, "", t); err != nil {
		return err
	}
	failed := v.Failed()
	sum := s.good(fmt.Sprintf("all %d checks passed", len(v.Checks)))
	if len(failed) > 0 {
		sum = adviceFor(failed[0]) + s.bad(fmt.Sprintf("%d of %d checks failed", len(failed), len(v.Checks)))
	}
	return writeLines(w, "", sum)
}

// adviceFor returns a line for each section of the installed manual that applies to the first failed check. Later
// failures are usually its consequences.
func adviceFor(first fleet.Check) (lines string) {
	for _, anchor := range docs.ReadAdvice().Checks[first.Name] {
		lines += "see: /usr/share/doc/redfleet/" + docs.Troubleshooting + "#" + anchor + "\n"
	}
	return lines
}

func result(c fleet.Check, s Style) string {
	if c.OK {
		return s.good("ok")
	}
	return s.bad("FAILED")
}

func seconds(f float64) time.Duration { return time.Duration(f * float64(time.Second)) }

func orDash(t string) string {
	return cmp.Or(t, "-")
}

// widthBeforeFound is the width of the longest check name and of "ignored warning", plus padding.
const widthBeforeFound = 31

// Preflight writes a table of checks and a summary line. Only warnings and errors include an
// explanation and a fix.
func Preflight(w io.Writer, d preflight.Document, s Style) error {
	t := newTable(s, "check", "result", "found")
	wrap(t, s.remainingWidth(widthBeforeFound), 3)
	for _, r := range d.Checks {
		t.AppendRow(table.Row{r.Name, formatCheckStatus(r, s), r.Found})
		if r.Status != preflight.Warning && r.Status != preflight.Error {
			continue
		}
		t.AppendRow(table.Row{"", "", s.dim("why: " + r.Why)})
		if r.Do != "" {
			t.AppendRow(table.Row{"", "", "fix: " + r.Do})
		}
	}
	if err := write(w, "", t); err != nil {
		return err
	}
	return writeLines(w, "", preflightSum(d, s))
}

func formatCheckStatus(r preflight.Result, s Style) string {
	switch r.Status {
	case preflight.OK:
		return s.good("ok")
	case preflight.Warning:
		return s.warn("warning")
	case preflight.Error:
		return s.bad("ERROR")
	case preflight.Ignored:
		return s.dim("ignored " + string(r.Was))
	default:
		return s.dim("not applicable")
	}
}

func preflightSum(d preflight.Document, s Style) string {
	who := strings.Trim(d.Fleet+"/"+d.Node, "/")
	if d.Spec != "" {
		who += ", based on " + d.Spec
	}
	text := fmt.Sprintf("%s: %s, %s in %d checks", who, text.Count(d.Errors, "error"), text.Count(d.Warnings, "warning"), len(d.Checks))
	switch {
	case d.Errors > 0:
		return s.bad(text) + "; no new instances can be installed on this node"
	case d.Warnings > 0:
		return s.warn(text)
	}
	return s.good(text)
}

// Fix writes a preview of a fix for confirmation.
func Fix(w io.Writer, f preflight.Fix, s Style) error {
	var b strings.Builder
	for _, file := range f.Files {
		fmt.Fprintf(&b, "%s\n", s.bold("would write "+file.Path))
		for line := range strings.Lines(file.Content) {
			b.WriteString("  " + line)
		}
	}
	b.WriteString(s.bold("would run") + "\n")
	for _, argv := range f.Commands {
		b.WriteString("  " + escape.Shell(argv...) + "\n")
	}
	return writeLines(w, "", strings.TrimRight(b.String(), "\n"))
}
