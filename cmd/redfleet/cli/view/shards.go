package view

import (
	"fmt"
	"strconv"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
)

// shards returns a table of a cluster's masters, slots and replicas.
func shards(g fleet.Assessment, s Style) table.Writer {
	t := newTable(s, "shard", "role", "node", "address", "state")
	for _, shard := range g.Shards {
		number := strconv.Itoa(shard.Shard)
		if m := shard.Master; m != nil {
			t.AppendRow(table.Row{number, "master", m.Node, m.Addr.String(), owns(shard)})
		} else {
			t.AppendRow(table.Row{number, "master", s.warn("none"), "", ""})
		}
		for _, r := range shard.Replicas {
			t.AppendRow(table.Row{number, "replica", r.Node, r.Addr.String(), link(g, r, s)})
		}
	}
	return t
}

func owns(shard fleet.ShardStatus) string {
	text := "no slots"
	if n := shard.Slots.Count(); n == 1 {
		text = "slot " + shard.Slots.String()
	} else if n > 1 {
		text = fmt.Sprintf("%d slots: %s", n, shard.Slots.Brief())
	}
	if shard.Leaves {
		text += "; being removed"
	}
	return text
}
