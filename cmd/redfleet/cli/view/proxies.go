package view

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
)

// proxies returns a table of a group's proxies.
func proxies(all []fleet.ProxyStatus, s Style) table.Writer {
	t := newTable(s, "proxy", "address", "read port", "state")
	for _, p := range all {
		words := []string{s.either(p.OK, p.State)}
		if p.State == string(fleet.Idle) {
			p.Why = cmp.Or(p.Why, "no client has logged in yet")
		}
		if p.Why != "" {
			words[0] += ": " + p.Why
		}
		if p.Local {
			words = append(words, s.dim("local clients only"))
		}
		if p.Virtual != "" {
			words = append(words, s.dim("virtual address "+p.Virtual))
		}
		if p.Outside != "" {
			words = append(words, s.dim("outside address "+p.Outside))
		}
		reads := ""
		if p.ReadAddress.Port != 0 {
			reads = strconv.Itoa(p.ReadAddress.Port)
		}
		t.AppendRow(table.Row{p.Name, orDash(p.Address.String()), orDash(reads), strings.Join(words, "; ")})
	}
	return t
}
