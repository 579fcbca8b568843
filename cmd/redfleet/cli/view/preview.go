package view

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Preview writes what a command is about to do, or has just submitted.
func Preview(w io.Writer, preview admin.Preview, s Style) (err error) {
	switch p := preview.(type) {
	case admin.Submitted:
		if _, err = fmt.Fprintln(w, p); p.Operation.Kind == fleet.RequestRemove {
			_, err = fmt.Fprintln(w, "remove the group from your spec file too, or the next apply will recreate it")
		}
	case admin.ApplyPreview:
		if p.Changes {
			return errors.Join(Plan(w, p.Fleet, p.Plan, p.InitialMasters, s), Placement(w, p.Placement, s))
		}
		_, err = fmt.Fprintf(w, "fleet %s already has this spec; nothing to change\n", p.Fleet)
	case admin.NodeRemovalPreview:
		err = Replacement(w, p.Plan, s)
		for _, cluster := range p.Clusters {
			err = errors.Join(err, Scaling(w, cluster, nil, s))
		}
	case admin.GroupRemovalPreview:
		err = Removal(w, p.Removal, s)
	case admin.ScalingResult:
		err = Scaling(w, p.Plan, describeShares(p.Shares), s)
	case admin.AdoptResult:
		err = adoptionPreview(w, p, s)
	}
	return err
}

func describeShares(shares []admin.ShardShare) func(shard int) string {
	if shares == nil {
		return nil
	}
	return func(shard int) string {
		s := shares[slices.IndexFunc(shares, func(s admin.ShardShare) bool { return s.Shard == shard })]
		return fmt.Sprintf("%s %.0f %% → %.0f %%", s.Of, 100*s.Now, 100*s.Then)
	}
}

func adoptionPreview(w io.Writer, p admin.AdoptResult, s Style) (err error) {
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
func Users(w io.Writer, users []admin.User, s Style) error {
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
