package view

import (
	"cmp"
	"fmt"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/ha/traffic"
)

// flushingClients returns a paragraph with the last flush of each client, or "".
func flushingClients(flushes []traffic.Flush, s Style) string {
	if len(flushes) == 0 {
		return ""
	}
	t := newTable(s, "last flush", "command", "address", "name", "user", "via", "flushes")
	for _, f := range flushes {
		if f.Command == "FLUSHDB" {
			f.Command += fmt.Sprintf(" (db %d)", f.DB)
		}
		t.AppendRow(table.Row{f.At.UTC().Format(time.RFC3339), f.Command, f.Address, cmp.Or(f.Name, "-"), f.User,
			"proxy " + f.Proxy, f.Count})
	}
	return "\n\n" + s.warn("these clients have flushed data:") + "\n" + t.Render()
}
