package view

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/text"
)

// BusiestClients writes what is missing, the busiest clients and the hottest keys. Unprintable names are already quoted.
func BusiestClients(w io.Writer, list inspect.ClientList, s Style) error {
	var text string
	for _, m := range list.Missing {
		what := "the clients of " + m.Source() + " are missing: "
		if m.ConnectionsOnly {
			what = "only the connections of " + m.Source() + " are shown, not their traffic: "
		}
		text += s.warn(what+m.Problem) + "\n"
	}
	if text != "" {
		text += "\n"
	}
	text += clientTables(list.Ranking, s) + "\n\n" + hotKeys(list.Keys, s) + flushingClients(list.Flushes, s)
	if len(list.ReplicaWriters) > 0 {
		writers := newTable(s, "address", "name", "user", "replica", "command")
		for _, c := range list.ReplicaWriters {
			writers.AppendRow(table.Row{c.Address, cmp.Or(c.Name, "-"), cmp.Or(c.User, "-"), c.Server, c.Command})
		}
		text += "\n\n" + s.warn("these clients write to a replica, and get READONLY errors:") + "\n" + writers.Render()
	}
	return writeLines(w, "", text)
}

func clientTables(r traffic.Ranking, s Style) string {
	if len(r.Clients) == 0 {
		return s.dim("no clients were seen")
	}
	clients := newTable(s, "address", "name", "user", "via", "conns", "cmd/s", "in/s", "out/s", "buffered", "time", "commands")
	for _, c := range r.Clients {
		via, rate, in, out, share := "direct", "-", "-", "-", "-"
		if c.Proxy != "" {
			via = "proxy " + c.Proxy
		} else if c.MaybeProxy != "" {
			via = "direct or proxy " + c.MaybeProxy
		}
		if !c.Unmeasured {
			rate, in = quantity(c.Commands), size(c.BytesIn)
		}
		if c.BytesOut != nil {
			out = size(*c.BytesOut)
		}
		if c.TimeShare != nil {
			share = fmt.Sprintf("%.0f%%", 100**c.TimeShare)
		}
		clients.AppendRow(table.Row{c.Address, cmp.Or(c.Name, "-"), cmp.Or(c.User, "-"), via, c.Connections, rate, in, out,
			text.Bytes(c.Buffered), share, cmp.Or(mainCommands(c), "-")})
	}
	text := clients.Render()
	if r.Omitted > 0 {
		text += "\n" + s.dim(fmt.Sprintf("and %d more; raise --count to see them", r.Omitted))
	}
	if i := slices.IndexFunc(r.Clients, func(c traffic.Client) bool { return c.Commands > 0 && len(c.Main) == 0 }); i >= 0 {
		text += "\n" + s.warn("the times omit the clients of proxy "+r.Clients[i].Proxy+"; upgrade redfleet on its host")
	}
	text += "\n"
	for _, by := range traffic.Measures() {
		if i := slices.IndexFunc(r.Clients, func(c traffic.Client) bool { return slices.Contains(c.TopBy, by) }); i >= 0 {
			c := r.Clients[i]
			who := c.Address
			if c.Name != "" {
				who = c.Name + " at " + who
			}
			text += fmt.Sprintf("\n%s  %s: %s", s.dim(fmt.Sprintf("most %-11s", by)), s.bold(who), measureOf(c, by))
		}
	}
	return text
}

func mainCommands(c traffic.Client) string {
	var names []string
	for _, r := range c.Main {
		names = append(names, r.Command)
	}
	return strings.Join(names, ", ")
}

func measureOf(c traffic.Client, by string) string {
	switch value := c.Measure(by); by {
	case traffic.ByTime:
		return fmt.Sprintf("about %.1f ms per second, in %s", value, mainCommands(c))
	case traffic.ByCommands:
		return quantity(value) + " per second"
	case traffic.ByBytes:
		return size(value) + " per second"
	case traffic.ByConnections:
		return fmt.Sprint(c.Connections)
	}
	return text.Bytes(c.Buffered) + " of unread replies"
}

func hotKeys(keys []traffic.Key, s Style) string {
	if len(keys) == 0 {
		return s.dim("no key stands out in the sample")
	}
	header := []string{"cmd/s", "db", "key"}
	sharded := slices.ContainsFunc(keys, func(k traffic.Key) bool { return k.Shard != nil })
	if sharded {
		header = slices.Insert(header, 2, "shard")
	}
	t := newTable(s, header...)
	for _, k := range keys {
		row := table.Row{quantity(k.Commands), k.DB}
		if k.Shard != nil {
			row = append(row, fmt.Sprint(*k.Shard))
		} else if sharded {
			row = append(row, "-")
		}
		t.AppendRow(append(row, k.Name))
	}
	return t.Render()
}
