package view

import (
	"fmt"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/coordinator/operation/replace"
)

// Replacement writes the plan for removing or replacing a node.
func Replacement(w io.Writer, p replace.Plan, s Style) error {
	t := newTable(s, "group", "", "nodes", "sentinels", "sentinels will forget")
	for _, c := range p.Groups {
		var ghosts []string
		for _, a := range c.Ghosts {
			ghosts = append(ghosts, a.String())
		}
		t.AppendRow(table.Row{c.Before.Name, "now", strings.Join(c.Before.Nodes, " "), sentinels(c.Before), strings.Join(ghosts, " ")})
		t.AppendRow(table.Row{"", "then", strings.Join(c.After.Nodes, " "), sentinels(c.After), ""})
	}
	if len(p.Groups) > 0 {
		if err := write(w, "  ", t); err != nil {
			return err
		}
	}
	for _, text := range p.Warnings {
		if _, err := fmt.Fprintln(w, s.warn("note:"), text); err != nil {
			return err
		}
	}
	return nil
}
