package view

import (
	"fmt"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// Nodes writes a table of the nodes and their instances.
func Nodes(w io.Writer, doc fleetstatus.Nodes, s Style) error {
	if len(doc.Nodes) == 0 {
		_, err := fmt.Fprintf(w, "fleet %s has no nodes yet; add one with: redfleet join --key FILE\n", s.bold(doc.Fleet))
		return err
	}
	t := newTable(s, "node", "address", "zone", "engine", "agent", "instances")
	for _, n := range doc.Nodes {
		agent := s.either(n.OK, "ok")
		if !n.OK {
			agent = s.bad(n.Problem)
		}
		if n.Drained != nil {
			agent += ", " + s.warn("drained")
		}
		instances := runs(n.Instances)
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

// runs formats the group and role of each instance.
func runs(list []fleetstatus.Runs) string {
	var out []string
	for _, i := range list {
		what := string(i.Role)
		switch {
		case i.State != fleet.Running:
			what = string(i.Kind) + " " + string(i.State)
		case i.Kind == fleet.KindSentinel:
			what = "sentinel"
		}
		out = append(out, i.Group+" "+what)
	}
	return strings.Join(out, ", ")
}
