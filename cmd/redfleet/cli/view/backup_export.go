package view

import (
	"fmt"
	"io"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/data/restore"
)

// Exported lists the files of an export.
func Exported(w io.Writer, group string, x restore.Exported, s Style) error {
	t := newTable(s, "file", "slots", "keys", "size", "written by")
	for _, f := range x.Files {
		t.AppendRow(table.Row{f.Path, f.Slots.Brief(), fmt.Sprint(f.Keys), Bytes(f.Size), f.Engine + " " + f.Version})
	}
	at := x.At.UTC().Format(time.RFC3339)
	heading := fmt.Sprintf("exported %s as of %s, from backup %s", s.bold(group), at, x.Backup)
	return writeLines(w, "", heading+"\n"+t.Render())
}
