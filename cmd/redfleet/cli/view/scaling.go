package view

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Scaling writes the planned changes to a cluster's shards and slots. If shares is not nil, it
// describes each shard's measurements.
func Scaling(w io.Writer, p scaling.Plan, shares func(shard int) string, s Style) error {
	if len(p.Shards) == 0 {
		return nil
	}
	t := newTable(s, "shard", "slots", "instances", "")
	for _, one := range p.Shards {
		seats, slots := strings.Join(one.Stay, " "), strconv.Itoa(one.Slots.Count())
		for _, name := range one.Come {
			seats += s.good(" +" + name)
		}
		for _, name := range one.Go {
			seats += s.bad(" -" + name)
		}
		if one.Then.Count() != one.Slots.Count() {
			slots += " → " + strconv.Itoa(one.Then.Count())
		}
		t.AppendRow(table.Row{strconv.Itoa(one.Shard), slots, strings.TrimSpace(seats), fate(one, shares)})
	}
	var b strings.Builder
	fmt.Fprintf(&b, "cluster %s\n", s.bold(p.Group))
	_ = write(&b, "  ", t) // cannot fail
	for _, m := range p.Moves {
		fmt.Fprintf(&b, "  %s from shard %d to shard %d: %s\n", health.Count(m.Slots.Count(), "slot"), m.From, m.To, m.Slots.Brief())
	}
	for _, text := range p.Warnings {
		fmt.Fprintln(&b, s.warn("note:"), text)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func fate(s scaling.ShardPlan, shares func(int) string) string {
	switch {
	case shares != nil:
		return shares(s.Shard)
	case s.Leaves:
		return "to be removed"
	case s.Failover:
		return "its master moves with a switchover"
	case len(s.Stay)+len(s.Go) == 0:
		return "new"
	}
	return ""
}
