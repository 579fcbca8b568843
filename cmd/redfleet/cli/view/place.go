package view

import (
	"fmt"
	"io"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Placement writes why each node was chosen, for the placed groups whose nodes change.
func Placement(w io.Writer, choices []fleet.Choice, s Style) error {
	changes := map[string]bool{}
	for _, c := range choices {
		changes[c.Group] = changes[c.Group] || c.Does != fleet.Stays
	}
	t := newTable(s, "group", "node", "zone", "placement", "why")
	wrap(t, reasonWidth, 5)
	for _, c := range choices {
		if changes[c.Group] {
			t.AppendRow(table.Row{c.Group, c.Node, orDash(c.Zone), c.Does, c.Reason})
		}
	}
	if t.Length() == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return write(w, "  ", t)
}
