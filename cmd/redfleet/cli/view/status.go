package view

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/text"
)

// Status writes each group's state, the reason for it, and its members.
func Status(w io.Writer, st fleetstatus.Status, s Style) error {
	if len(st.Groups) == 0 {
		return writeLines(w, "", "fleet "+s.bold(st.Fleet)+" has no groups yet; create one with: redfleet apply FILE")
	}
	for i, a := range st.Groups {
		if i > 0 {
			if _, err := fmt.Fprintln(w); err != nil {
				return err
			}
		}
		if err := errors.Join(group(w, st.Fleet, a, s), statusStats(w, st.Stats, a.Name, s)); err != nil {
			return err
		}
	}
	return errors.Join(statusAlerts(w, st, s), pending(w, st, s), consulHealth(w, st.Consul, s))
}

// consulHealth writes how many more servers Consul can lose, and its problems.
func consulHealth(w io.Writer, h *fleet.ConsulHealth, s Style) error {
	if h == nil {
		return nil
	}
	lines := "\n" + s.dim("Consul: "+fleetstatus.ConsulSummary(*h))
	for _, warning := range fleetstatus.ConsulWarnings(h) {
		lines += "\n  " + s.warn(warning)
	}
	return writeLines(w, "", lines)
}

// pending writes the interrupted copies, automatic replacements, advice and unfinished operations.
func pending(w io.Writer, st fleetstatus.Status, s Style) error {
	for _, r := range st.Interrupted {
		_, err := fmt.Fprintf(w, "\noperation %s: %s into %s: %s; unless its command reported success, the group may have "+
			"only part of the data.\nAnother %[2]s can discard newer writes. To keep the data and dismiss this warning: "+
			"redfleet operations abort %[1]s\n",
			r.ID, r.Kind, r.Into, s.warn("interrupted"))
		if err != nil {
			return err
		}
	}
	if err := replacements(w, st.Replacements, s); err != nil {
		return err
	}
	for _, a := range st.Advice {
		if _, err := fmt.Fprintf(w, "\n%s\n", terminal.Line(a.Text)); err != nil {
			return err
		}
	}
	return requests(w, st.Operations, s)
}

// requests writes the unfinished operations.
func requests(w io.Writer, list []fleetstatus.Operation, s Style) error {
	for _, r := range list {
		entry := kinds.All().Entry(r.Record)
		what := entry.What
		if r.Kind == fleet.OperationReplace {
			what += " in " + strings.Join(r.Groups, ", ")
		}
		line := fmt.Sprintf("\noperation %s: %s: %s", r.ID, what, s.warn(phaseName(entry)+waitingState(entry)))
		if r.Waits != "" {
			line += "; " + terminal.Line(r.Waits)
		}
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	return nil
}

// headline writes a group's state and the reason for it.
func headline(w io.Writer, fleetName string, a fleet.Assessment, s Style) error {
	head := fmt.Sprintf("%s/%s  %s", fleetName, s.bold(a.Name), state(a.State, s))
	if used := len(fleetName) + len(a.Name) + len(a.State) + 5; used+len(a.Reason) <= s.remainingWidth(0) {
		head += "  " + terminal.Line(a.Reason)
	} else {
		head += "\n  " + strings.ReplaceAll(paragraph(a.Reason, s.remainingWidth(2)), "\n", "\n  ")
	}
	return writeLines(w, "", head)
}

func group(w io.Writer, fleetName string, a fleet.Assessment, s Style) error {
	t := members(a, s)
	if a.Topology == fleet.Cluster {
		t = shards(a, s)
	}
	return errors.Join(headline(w, fleetName, a, s), write(w, "  ", t), details(w, a, s))
}

// summary writes the status without the tables of servers. Of several groups, it omits those that are healthy.
func summary(w io.Writer, st *fleetstatus.Status, s Style) (err error) {
	if st == nil {
		return nil
	}
	for _, a := range st.Groups {
		if len(st.Groups) == 1 {
			err = errors.Join(headline(w, st.Fleet, a, s), details(w, a, s))
		} else if a.State != fleet.GroupServing && a.State != fleet.GroupStandby {
			err = errors.Join(err, headline(w, st.Fleet, a, s))
		}
	}
	return errors.Join(err, pending(w, *st, s), Leader(w, *st, s))
}

// details writes the lines below a group's servers.
func details(w io.Writer, a fleet.Assessment, s Style) error {
	lines := "  " + footer(a, s)
	if set := a.InSync; set != nil {
		members := s.greenIf(len(set.Members) > len(a.Replicas), cmp.Or(strings.Join(set.Members, ", "), "none yet"))
		lines += "\n  " + s.dim("in-sync set: ") + members + "\n  " + s.dim(fleetstatus.SynchronousScope)
	}
	lines += preference(a.Preference, s)
	for _, node := range a.Drained {
		effect := "its servers are not promoted"
		if a.Topology == fleet.Cluster || a.InSync != nil {
			effect = "its servers are promoted only after a failure,"
		}
		lines += "\n  " + s.warn(node+" is drained") + s.dim(": "+effect+" until you run redfleet undrain "+node)
	}
	lines += groupWarnings(a.Warnings, s)
	if len(a.Users) > 0 {
		lines += "\n  " + s.dim("users: "+strings.Join(a.Users, ", "))
	}
	if a.Site != nil {
		lines += "\n  " + s.dim(fmt.Sprintf("site: %s in epoch %d; %d of the other site's %d servers are reachable", a.Site.State, a.Site.Epoch, a.Site.Reached, a.Site.Servers))
	}
	if a.Adopted != nil {
		lines += "\n  " + adopted(*a.Adopted, s)
	}
	if len(a.Certificates) > 0 {
		lines += "\n  " + certificates(a.Certificates, s)
	}
	if a.Backup != nil {
		lines += "\n  " + strings.ReplaceAll(backupStatus(*a.Backup, s), "\n", "\n  ")
	}
	lines += memoryLimit(a.MaxMemory, s)
	if a.Evicting {
		lines += "\n  " + s.dim("evicting keys to stay within maxmemory; for the rate, run redfleet top "+a.Name)
	}
	if _, err := fmt.Fprintln(w, lines); err != nil || len(a.Proxies) == 0 {
		return err
	}
	return write(w, "  ", proxies(a.Proxies, s))
}

// members returns the member table of a non-cluster group.
func members(a fleet.Assessment, s Style) table.Writer {
	t := newTable(s, "role", "node", "address", "zone", "state")
	showZones(t, len(a.Zones) > 0, s)
	if a.Master != nil {
		t.AppendRow(table.Row{"master", a.Master.Node, a.Master.Addr.String(), orDash(a.Zones[a.Master.Node]), s.dim(work(a, a.Master.Addr))})
	} else if a.Site == nil || !a.Site.State.Follows() {
		t.AppendRow(table.Row{"master", s.warn("none"), "", "", ""})
	}
	for _, r := range a.Replicas {
		t.AppendRow(table.Row{roleOf(r), r.Node, r.Addr.String(), orDash(a.Zones[r.Node]), link(a, r, s)})
	}
	for _, status := range a.Sentinels {
		t.AppendRow(table.Row{"sentinel", status.Node, status.Addr.String(), orDash(a.Zones[status.Node]),
			s.greenIf(status.OK, describeSentinel(a, status))})
	}
	return t
}

// work describes the load, sync or save of the server at addr, if any.
func work(a fleet.Assessment, addr fleet.Addr) string {
	if i := slices.IndexFunc(a.Progress, func(p fleet.ServerProgress) bool { return p.Addr == addr }); i >= 0 {
		return a.Progress[i].Text
	}
	return ""
}

func link(a fleet.Assessment, r fleet.ReplicaStatus, s Style) string {
	words := s.greenIf(r.Link == "up", "link "+r.Link)
	if r.Link != "up" && slices.Contains(a.Unheard, r.Node) {
		words = s.warn("not reporting")
	}
	if r.Error != "" {
		words = s.bad("answers " + r.Error)
	}
	switch doing := work(a, r.Addr); {
	case doing != "" && r.Link == "up" && r.Error == "":
		words += s.dim(", " + doing)
	case doing != "" && (r.Error == "" || r.Error == "LOADING"):
		words = s.warn(doing)
	}
	if r.LagBytes > 0 {
		words += s.warn(fmt.Sprintf(", %s behind", text.Bytes(r.LagBytes)))
	}
	return words
}

func describeSentinel(a fleet.Assessment, s fleet.SentinelStatus) string {
	switch {
	case s.OK:
		return "ok"
	case slices.Contains(a.Unheard, s.Node):
		return "not reporting"
	}
	return "not ok"
}

// clusterQuorum compares the masters that can vote with the majority that a failover needs.
func clusterQuorum(shards []fleet.ShardStatus, s Style) string {
	running, voters := 0, 0
	for _, shard := range shards {
		if len(shard.Slots) > 0 {
			running++
		}
		if len(shard.Slots) > 0 || shard.Master == nil && !shard.Leaves {
			voters++
		}
	}
	text := fmt.Sprintf("cluster: %d of %d masters up, a failover needs %d", running, voters, fleet.Majority(voters))
	switch {
	case voters == 0:
		return s.dim("cluster; ")
	case running < fleet.Majority(voters):
		return s.bad(text) + s.dim("; ")
	}
	return s.dim(text + "; ")
}

func footer(a fleet.Assessment, s Style) string {
	credentials := "no credentials yet"
	if a.CredentialsVersion > 0 {
		credentials = fmt.Sprintf("credentials version %d", a.CredentialsVersion)
	}
	if a.TLS != nil {
		credentials += fmt.Sprintf("; tls %s, port %d", a.TLS.Stage, a.TLS.Port)
	}
	if a.Site != nil && !a.Site.State.Serves() {
		return s.dim("no master and no failover until a promotion; " + credentials)
	}
	if a.Topology == fleet.Cluster {
		return clusterQuorum(a.Shards, s) + s.dim(credentials)
	}
	q := a.Quorum
	if q == nil {
		return s.dim(fmt.Sprintf("%s: no automatic failover; %s", a.Topology, credentials))
	}
	quorum := fmt.Sprintf("quorum %d, majority %d: %d reachable", q.Required, q.Majority, q.Reachable)
	if !q.OK {
		return s.bad(quorum) + s.dim("; "+credentials)
	}
	return s.dim(quorum + "; " + credentials)
}

func state(st fleet.GroupState, s Style) string {
	switch st {
	case fleet.GroupServing, fleet.GroupStandby:
		return s.good(string(st))
	case fleet.GroupDegraded, fleet.GroupDown:
		return s.bad(string(st))
	default:
		return s.warn(string(st))
	}
}
