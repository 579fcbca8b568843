package view

import (
	"cmp"
	"fmt"
	"io"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/admin"
)

// BusiestClients writes the busiest clients, the hottest keys and what is missing. Unprintable names are already quoted.
func BusiestClients(w io.Writer, list admin.ClientList, s Style) error {
	clients := newTable(s, "address", "name", "user", "via", "conns", "cmd/s", "in/s", "out/s")
	for _, c := range list.Clients {
		via, out := "direct", "-"
		if c.Proxy != "" {
			via = "proxy " + c.Proxy
		} else if c.MaybeProxy != "" {
			via = "direct or proxy " + c.MaybeProxy
		}
		if c.BytesOut != nil {
			out = size(*c.BytesOut)
		}
		clients.AppendRow(table.Row{c.Address, cmp.Or(c.Name, "-"), cmp.Or(c.User, "-"), via, c.Connections,
			quantity(c.Commands), size(c.BytesIn), out})
	}
	keys := newTable(s, "cmd/s", "db", "key")
	for _, k := range list.Keys {
		keys.AppendRow(table.Row{quantity(k.Commands), k.DB, k.Name})
	}
	text := clients.Render()
	if len(list.Clients) == 0 {
		text = s.dim("no clients were seen")
	} else if list.Omitted > 0 {
		text += "\n" + s.dim(fmt.Sprintf("and %d more; raise --count to see them", list.Omitted))
	}
	if len(list.Keys) == 0 {
		text += "\n\n" + s.dim("no key stands out in the sample")
	} else {
		text += "\n\n" + keys.Render()
	}
	if len(list.ReplicaWriters) > 0 {
		writers := newTable(s, "address", "name", "user", "replica", "command")
		for _, c := range list.ReplicaWriters {
			writers.AppendRow(table.Row{c.Address, cmp.Or(c.Name, "-"), cmp.Or(c.User, "-"), c.Server, c.Command})
		}
		text += "\n\n" + s.warn("these clients write to a replica, and get READONLY errors:") + "\n" + writers.Render()
	}
	for i, m := range list.Missing {
		source := "proxy " + m.Proxy
		if m.Proxy == "" {
			source = "server " + m.Server.String()
		}
		if i == 0 {
			text += "\n"
		}
		text += "\n" + s.warn("the clients of "+source+" are missing: "+m.Problem)
	}
	return writeLines(w, "", text)
}
