package view

import (
	"fmt"
	"io"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/config/specdiff"
)

// byHand writes the configuration drift of servers and sentinels.
func byHand(w io.Writer, all []specdiff.ByHand, s Style) error {
	if len(all) == 0 {
		return nil
	}
	t := newTable(s, "group", "node", "kind", "setting", "actual", "expected", "action")
	wrap(t, reasonWidth, 7)
	for _, h := range all {
		t.AppendRow(table.Row{h.Group, h.Node, h.Kind, h.Name, orDash(h.Is), orDash(h.Want), h.Then})
	}
	if _, err := fmt.Fprintln(w, s.warn("changed manually")); err != nil {
		return err
	}
	return write(w, "  ", t)
}
