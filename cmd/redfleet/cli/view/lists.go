package view

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// Nodes writes a table of the nodes and their instances.
func Nodes(w io.Writer, doc fleetstatus.Nodes, s Style) error {
	if len(doc.Nodes) == 0 {
		return writeLines(w, "", "fleet "+s.bold(doc.Fleet)+" has no nodes yet; add one with: redfleet join --key FILE")
	}
	t := newTable(s, "node", "address", "zone", "engine", "agent", "instances")
	for _, n := range doc.Nodes {
		agent := s.greenIf(n.OK, "ok")
		if !n.OK {
			agent = s.bad(n.Problem)
		}
		if !n.OfflineSince.IsZero() {
			agent += " since " + n.OfflineSince.Local().Format(time.DateTime)
		}
		if n.Drained != nil {
			agent += ", " + s.warn("drained")
		}
		instances := formatInstances(n.Instances)
		if n.Stale && instances != "" {
			instances = "last reported: " + instances
		}
		t.AppendRow(table.Row{s.bold(n.Name), n.Address, n.Zone, engines(n.Engines), agent, instances})
	}
	return write(w, "", t)
}

func engines(list []fleet.EngineReport) string {
	var out []string
	for _, e := range list {
		if e.Problem == "" {
			out = append(out, e.Name+" "+e.Version)
		}
	}
	return strings.Join(out, ", ")
}

// formatInstances formats the group and role of each instance.
func formatInstances(list []fleetstatus.Instance) string {
	var out []string
	for _, i := range list {
		what := string(i.Role)
		switch {
		case i.Removed:
			what = string(i.Kind) + " removed"
		case i.State == fleet.Held:
			what = string(i.Kind) + " not serving"
		case i.State != fleet.Running:
			what = string(i.Kind) + " " + string(i.State)
		case i.Kind == fleet.KindSentinel:
			what = "sentinel"
		}
		out = append(out, i.Group+" "+what)
	}
	return strings.Join(out, ", ")
}

// Operations writes each operation's description, requester, progress and reason for waiting.
func Operations(w io.Writer, l operation.List, zone *time.Location, s Style) error {
	if len(l.Operations) == 0 {
		return writeLines(w, "", "no operation is in progress in fleet "+s.bold(l.Fleet))
	}
	open := false
	for _, o := range l.Operations {
		open = open || o.Phase != fleet.OperationDone
		summary := fmt.Sprintf("%s: %s", s.bold(o.What), progress(o, s))
		if reason := o.Waits + o.Outcome; reason != "" && o.State != operation.Paused {
			summary += "; " + reason
		}
		if err := writeLines(w, "", summary); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(w, s.dim(fmt.Sprintf("  %s  requested by %s at %s", o.ID, orDash(o.By), o.At.In(zone).Format("2006-01-02 15:04:05")))); err != nil {
			return err
		}
	}
	if open && l.Leader != nil && *l.Leader == "" {
		return writeLines(w, "", s.bad("no coordinator is leader")+", so operations cannot continue; start a coordinator")
	}
	return nil
}

// progress formats an operation's phase and its position among all phases.
func progress(o operation.Entry, s Style) string {
	word := phaseName(o)
	if n := slices.Index(o.Phases, o.Phase); n >= 0 && len(o.Phases) > 1 {
		word = fmt.Sprintf("%s, %d of %d", word, n+1, len(o.Phases))
	}
	switch {
	case o.Phase == fleet.OperationDone && !o.Refused:
		return s.good(word)
	case o.State == operation.Aborted:
		return s.warn("aborted")
	case o.Refused:
		return s.bad("not carried out")
	case o.Halted:
		return s.bad(word)
	case o.State == operation.Paused:
		return s.warn(word + ", paused by " + o.Paused)
	}
	return s.warn(word + waitingState(o))
}

// phaseName returns the name of an operation's phase, which is "running" only if the operation is.
func phaseName(o operation.Entry) string {
	if o.Phase == fleet.OperationRunning && o.State != operation.Running {
		return "started"
	}
	return o.Phase.DisplayName()
}

// waitingState returns the state, to follow the phase, if neither the phase nor the reason to wait shows it.
func waitingState(o operation.Entry) string {
	if o.State == operation.Aborting || o.State == operation.Queued && o.Phase != fleet.OperationPending {
		return ", " + string(o.State)
	}
	return ""
}
