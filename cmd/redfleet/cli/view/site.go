package view

import (
	"fmt"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/internal/fleet"
)

// SiteStatus writes d as text.
func SiteStatus(w io.Writer, d ops.SiteStatus, s Style) error {
	head := fmt.Sprintf("%s/%s  %s in epoch %d\n%s", d.Fleet, s.bold(d.Group), s.greenIf(d.State == fleet.SiteActive || d.State == fleet.SiteStandby, string(d.State)),
		d.Epoch, paragraph(d.Reason, s.remainingWidth(0)))
	if err := writeLines(w, "", head); err != nil {
		return err
	}
	t := newTable(s, "site", "address", "state", "role", "offset", "keys")
	var notes []string
	for _, v := range d.Servers {
		where, message := "other", "none"
		if v.Here {
			where = "here, " + v.Node
		}
		if v.Shard != 0 {
			where += fmt.Sprintf(", shard %d", v.Shard)
		}
		if v.State != "" {
			message = fmt.Sprintf("%s %d", v.State, v.Epoch)
		}
		if v.Error != "" {
			t.AppendRow(table.Row{where, v.Addr.String(), s.bad("not responding"), "", "", ""})
			notes = append(notes, v.Error)
			continue
		}
		t.AppendRow(table.Row{where, v.Addr.String(), message, siteRole(v, s), fmt.Sprint(v.Offset), fmt.Sprint(v.Keys)})
	}
	if err := write(w, "  ", t); err != nil {
		return err
	}
	if d.Demote != nil {
		notes = append(notes, s.bold("demote:")+" "+d.Demote.Message)
	}
	if d.Promote != nil {
		notes = append(notes, s.bold("promote:")+" "+d.Promote.Message)
	}
	for _, note := range strings.FieldsFunc(strings.Join(notes, "\n"), func(r rune) bool { return r == '\n' }) {
		if err := writeLines(w, "  ", paragraph(note, s.remainingWidth(2))); err != nil {
			return err
		}
	}
	return nil
}

func siteRole(v ops.SiteServer, s Style) string {
	switch {
	case v.Role == string(fleet.RoleMaster):
		return v.Role
	case v.Follows == fleet.Addr{}:
		return s.warn("replica without a master")
	case !v.Link:
		return s.bad("no link to " + v.Follows.String())
	}
	return "replica of " + v.Follows.String()
}
