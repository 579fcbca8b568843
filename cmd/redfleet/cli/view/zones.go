package view

import (
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
)

// showZones shows or hides a table's zone column.
func showZones(t table.Writer, show bool, s Style) {
	t.SetColumnConfigs([]table.ColumnConfig{{Name: s.dim("zone"), Hidden: !show}})
}

// preference returns the indented lines about a master that is away, each preceded by a line break.
func preference(p *fleet.Preference, s Style) string {
	if p == nil || !p.Away {
		return ""
	}
	return strings.ReplaceAll("\n"+paragraph(p.Summary, s.remainingWidth(2)), "\n", "\n  ")
}
