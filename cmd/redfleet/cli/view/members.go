package view

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// shards returns a table of a cluster's masters, slots and replicas.
func shards(a fleet.Assessment, s Style) table.Writer {
	t := newTable(s, "shard", "role", "node", "address", "zone", "state")
	showZones(t, len(a.Zones) > 0, s)
	for _, shard := range a.Shards {
		number := strconv.Itoa(shard.Shard)
		if m := shard.Master; m != nil {
			t.AppendRow(table.Row{number, "master", m.Node, m.Addr.String(), orDash(a.Zones[m.Node]), formatSlots(shard)})
		} else if a.Site == nil || !a.Site.State.Follows() {
			t.AppendRow(table.Row{number, "master", s.warn("none"), "", "", ""})
		}
		for _, r := range shard.Replicas {
			t.AppendRow(table.Row{number, roleOf(r), r.Node, r.Addr.String(), orDash(a.Zones[r.Node]), link(a, r, s)})
		}
	}
	return t
}

// roleOf names the role of a server that is not the master.
func roleOf(r fleet.ReplicaStatus) string {
	if r.LastMaster {
		return "last master"
	}
	return "replica"
}

func formatSlots(shard fleet.ShardStatus) string {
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

// proxies returns a table of a group's proxies.
func proxies(all []fleet.ProxyStatus, s Style) table.Writer {
	t := newTable(s, "proxy", "address", "read port", "zone", "state")
	showZones(t, slices.ContainsFunc(all, func(p fleet.ProxyStatus) bool { return p.Zone != "" }), s)
	for _, p := range all {
		words := []string{s.greenIf(p.OK, fleet.RouteStatus(p.State).DisplayName())}
		if p.State == string(fleet.RouteIdle) {
			p.Why = cmp.Or(p.Why, "no client has logged in yet")
		}
		if p.Why != "" {
			words[0] += ": " + p.Why
		}
		if p.ConfirmationMS > 0 {
			words = append(words, s.dim(fmt.Sprintf("confirms in about %g ms", p.ConfirmationMS)))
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
		t.AppendRow(table.Row{p.Name, orDash(p.Address.String()), orDash(reads), orDash(p.Zone), strings.Join(words, "; ")})
	}
	return t
}

// Leader writes a warning if there is no leading coordinator or the coordinators are halted.
func Leader(w io.Writer, st fleetstatus.Status, s Style) error {
	if st.Halted != "" {
		if _, err := fmt.Fprintln(w, "\n"+s.warn("the coordinators are halted")+": "+st.Halted); err != nil {
			return err
		}
	}
	if st.Leader == nil || *st.Leader != "" {
		return nil
	}
	return writeLines(w, "", "\n"+s.warn("no coordinator is leader")+": running groups still serve and fail over, but new groups and "+
		"operations wait for a leader")
}

// certificates returns status lines for certificates that have expired or expire soon, or for the next to expire.
func certificates(all []fleet.CertificateStatus, s Style) string {
	var lines []string
	for _, c := range all {
		switch {
		case c.Expired && !c.Replaced:
			lines = append(lines, s.bad("certificate expired")+": "+certificateOf(c)+", at "+utc(c.Ends))
		case c.Soon:
			lines = append(lines, s.warn("certificate expires soon")+": "+certificateOf(c)+", at "+utc(c.Ends))
		}
	}
	if len(lines) == 0 {
		next := all[max(0, slices.IndexFunc(all, func(c fleet.CertificateStatus) bool { return !c.Expired }))]
		return s.dim("certificates: next to expire is " + certificateOf(next) + ", at " + utc(next.Ends))
	}
	return strings.Join(lines, "\n  ")
}

func certificateOf(c fleet.CertificateStatus) string {
	switch c.Of {
	case fleet.OfAuthority:
		return "the fleet CA or the group issuer"
	case fleet.OfClient:
		return "client " + c.Name
	}
	return c.Name
}

func utc(t time.Time) string { return t.UTC().Format("2006-01-02 15:04") + " UTC" }

// Clients writes the certificates that were issued for a group's clients.
func Clients(w io.Writer, group string, all []fleet.ClientCertificate, now time.Time, s Style) error {
	if len(all) == 0 {
		_, err := fmt.Fprintf(w, "group %s has no client certificates; to create one, run: redfleet tls issue %s NAME\n", group, group)
		return err
	}
	t := newTable(s, "name", "id", "expires", "state")
	for _, c := range all {
		state := s.good("valid")
		if !c.Revoked.IsZero() {
			state = s.bad("revoked") + " at " + utc(c.Revoked)
		} else if now.After(c.Ends) {
			state = s.bad("expired")
		}
		t.AppendRow(table.Row{c.Name, c.ID, utc(c.Ends), state})
	}
	return write(w, "", t)
}
