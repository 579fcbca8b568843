package view

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Preview writes what a command is about to do, or has just submitted.
func Preview(w io.Writer, preview admin.Preview, s Style) (err error) {
	switch p := preview.(type) {
	case admin.Submitted:
		if _, err = fmt.Fprintln(w, p); p.Operation.Kind == fleet.OperationRemove {
			_, err = fmt.Fprintln(w, "remove the group from your spec file too, or the next apply will recreate it")
		}
	case spec.ApplyPreview:
		if p.Changes {
			return errors.Join(Plan(w, p.Fleet, p.Plan, p.InitialMasters, s), Placement(w, p.Placement, s), levels(w, p.Levels))
		}
		_, err = fmt.Fprintf(w, "fleet %s already has this spec; nothing to change\n", p.Fleet)
	case ops.NodeRemovalPreview:
		err = Replacement(w, p.Plan, s)
		for _, cluster := range p.Clusters {
			err = errors.Join(err, Scaling(w, cluster, nil, s))
		}
	case spec.GroupRemovalPreview:
		err = Removal(w, p.Removal, s)
	case ops.ScalingResult:
		err = Scaling(w, p.Plan, describeShares(p.Shares), s)
	case data.AdoptResult:
		err = adoptionPreview(w, p, s)
	}
	return err
}

func describeShares(shares []ops.ShardShare) func(shard int) string {
	if shares == nil {
		return nil
	}
	return func(shard int) string {
		s := shares[slices.IndexFunc(shares, func(s ops.ShardShare) bool { return s.Shard == shard })]
		return fmt.Sprintf("%s %.0f %% → %.0f %%", s.Of, 100*s.Now, 100*s.Then)
	}
}

func adoptionPreview(w io.Writer, p data.AdoptResult, s Style) (err error) {
	switch {
	case p.Submitted && p.Shared != nil:
		_, err = fmt.Fprintf(w, "confirmed; follow it with: redfleet operations --fleet %s --watch\n", p.Fleet)
	case p.Submitted:
		_, err = fmt.Fprintf(w, "adopted; follow it with: redfleet status --fleet %s --watch\n", p.Fleet)
	case p.Finding != nil:
		err = Adoption(w, *p.Finding, s)
	case p.Survey != nil:
		err = Survey(w, *p.Survey, s)
	case len(p.Shared.Groups) == 0:
		_, err = fmt.Fprintln(w, "no sentinels are shared any more; nothing to do")
	default:
		for _, g := range p.Shared.Groups {
			_, err = fmt.Fprintf(w, "group %s, master name %q\n  leaves %s\n  keeps  %s\n", g.Group, g.MasterName,
				strings.Trim(fmt.Sprint(g.Shared), "[]"), strings.Trim(fmt.Sprint(g.Own), "[]"))
		}
	}
	return err
}

// Users writes the ACL users as a table.
func Users(w io.Writer, users []security.User, s Style) error {
	if len(users) == 0 {
		return writeLines(w, "", "no users; add one with [[group.user]] in the spec")
	}
	t := newTable(s, "GROUP", "USER", "LOGIN", "RULES")
	for _, u := range users {
		if u.Rotating {
			u.Login += " (rotating)"
		}
		t.AppendRow([]any{u.Group, u.Name, u.Login, strings.Join(u.Rules, " ")})
	}
	return writeLines(w, "", t.Render())
}

// Removal writes the plan for removing a group.
func Removal(w io.Writer, r removal.Removal, s Style) error {
	if len(r.Instances) > 0 {
		t := newTable(s, "instance to stop", "node", "address", "role", "data kept in")
		for _, i := range r.Instances {
			t.AppendRow(table.Row{string(i.ID), i.Node, i.Addr.String(), i.Role, i.Folder})
		}
		if err := write(w, "  ", t); err != nil {
			return err
		}
	}
	for _, text := range r.Warnings {
		if _, err := fmt.Fprintln(w, s.warn("note:"), text); err != nil {
			return err
		}
	}
	return nil
}

// Replacement writes the plan for removing or replacing a node.
func Replacement(w io.Writer, p replace.Plan, s Style) error {
	t := newTable(s, "group", "", "nodes", "sentinels", "sentinels will forget")
	for _, c := range p.Groups {
		var ghosts []string
		for _, a := range c.Ghosts {
			ghosts = append(ghosts, a.String())
		}
		t.AppendRow(table.Row{c.Before.Name, "now", strings.Join(c.Before.Nodes, " "), sentinels(c.Before), strings.Join(ghosts, " ")})
		t.AppendRow(table.Row{"", "then", strings.Join(c.After.Nodes, " "), sentinels(c.After), ""})
	}
	if len(p.Groups) > 0 {
		if err := write(w, "  ", t); err != nil {
			return err
		}
	}
	for _, text := range p.Warnings {
		if _, err := fmt.Fprintln(w, s.warn("note:"), text); err != nil {
			return err
		}
	}
	return nil
}

// Scaling writes the planned changes to a cluster's shards and slots. If shares is not nil, it
// describes each shard's measurements.
func Scaling(w io.Writer, p scaling.Plan, shares func(shard int) string, s Style) error {
	if len(p.Shards) == 0 {
		return nil
	}
	t := newTable(s, "shard", "slots", "instances", "")
	for _, one := range p.Shards {
		members, slots := strings.Join(one.Stay, " "), strconv.Itoa(one.Slots.Count())
		for _, name := range one.Come {
			members += s.good(" +" + name)
		}
		for _, name := range one.Go {
			members += s.bad(" -" + name)
		}
		if one.Then.Count() != one.Slots.Count() {
			slots += " → " + strconv.Itoa(one.Then.Count())
		}
		t.AppendRow(table.Row{strconv.Itoa(one.Shard), slots, strings.TrimSpace(members), describeShardChange(one, shares)})
	}
	var b strings.Builder
	fmt.Fprintf(&b, "cluster %s\n", s.bold(p.Group))
	_ = write(&b, "  ", t) // cannot fail
	for _, m := range p.Moves {
		fmt.Fprintf(&b, "  %s from shard %d to shard %d: %s\n", text.Count(m.Slots.Count(), "slot"), m.From, m.To, m.Slots.Brief())
	}
	for _, text := range p.Warnings {
		fmt.Fprintln(&b, s.warn("note:"), text)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func describeShardChange(s scaling.ShardPlan, shares func(int) string) string {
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
