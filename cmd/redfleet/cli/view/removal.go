package view

import (
	"fmt"
	"io"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/coordinator/operation/removal"
)

// Removal writes the plan for removing a group.
func Removal(w io.Writer, p removal.Removal, s Style) error {
	if len(p.Instances) > 0 {
		t := newTable(s, "instance to stop", "node", "address", "role", "data kept in")
		for _, i := range p.Instances {
			t.AppendRow(table.Row{string(i.ID), i.Node, i.Addr.String(), i.Role, i.Folder})
		}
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
