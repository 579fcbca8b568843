package view

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// adopted returns the status line of an adopted group.
func adopted(a fleet.AdoptedStatus, s Style) string {
	if len(a.Shared) == 0 {
		return moved(a, s)
	}
	return moved(a, s) + "\n  " + s.warn(text.Count(len(a.Shared), "shared sentinel")+" still voting") + s.dim("; once no client uses them, run: redfleet adopt --leave-shared")
}

func moved(a fleet.AdoptedStatus, s Style) string {
	if len(a.Waiting) == 0 {
		return s.dim(fmt.Sprintf("adopted: all %d instances have moved to redfleet units", a.Of))
	}
	var still []string
	for _, w := range a.Waiting {
		still = append(still, w.Unit+" on "+w.Node)
	}
	return s.warn(fmt.Sprintf("adopted: %d of %d have moved", a.Moved, a.Of)) +
		s.dim("; moving at their next restart: "+strings.Join(still, ", "))
}

// Adoption writes the instances of an unmanaged group and the effects of adopting it.
func Adoption(w io.Writer, f adopt.Finding, s Style) error {
	if err := instanceTable(w, groupHeading(f, s), f.Instances, s); err != nil {
		return err
	}
	if err := writeRemarks(w, []adopt.Finding{f}, s); err != nil {
		return err
	}
	return writeAdoptionEffects(w, []adopt.Finding{f})
}

// Survey is like Adoption, for all discovered groups. What several groups have in common is written once.
func Survey(w io.Writer, all adopt.Survey, s Style) error {
	var shared []adopt.Instance
	for _, f := range all.Groups {
		var own []adopt.Instance
		for _, i := range f.Instances {
			if !i.Shared {
				own = append(own, i)
			} else if !slices.Contains(shared, i) {
				shared = append(shared, i)
			}
		}
		if err := instanceTable(w, groupHeading(f, s), own, s); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if len(shared) > 0 {
		if err := instanceTable(w, "shared sentinels", shared, s); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if err := writeRemarks(w, all.Groups, s); err != nil {
		return err
	}
	for _, text := range all.Others {
		fmt.Fprintln(w, s.warn("skipped:"), text)
	}
	if len(all.Adopted) > 0 {
		fmt.Fprintln(w, "already adopted:", strings.Join(all.Adopted, ", "))
	}
	return writeAdoptionEffects(w, all.Groups)
}

func groupHeading(f adopt.Finding, s Style) string {
	if f.Spec.Topology == fleet.Cluster {
		return "group " + s.bold(f.Group) + ", a cluster"
	}
	return fmt.Sprintf("group %s, monitored by its sentinels as %q", s.bold(f.Group), f.MasterName)
}

func instanceTable(w io.Writer, heading string, instances []adopt.Instance, s Style) error {
	t := newTable(s, "kind", "role", "node", "address", "unit", "configuration", "data", "engine")
	for _, i := range instances {
		role := string(i.Role)
		if i.Shared {
			role = "shared"
		}
		if i.Shard > 0 {
			role += " of shard " + strconv.Itoa(i.Shard)
		}
		t.AppendRow(table.Row{string(i.Kind), role, i.Node, i.Addr.String(), i.Unit, i.Conf, i.Dir, i.Engine + " " + i.Version})
	}
	if _, err := fmt.Fprintln(w, heading); err != nil {
		return err
	}
	return write(w, "  ", t)
}

// writeAdoptionEffects writes the effects of adoption and the spec entries of the accepted groups.
func writeAdoptionEffects(w io.Writer, found []adopt.Finding) error {
	var groups []string
	shared := ""
	for _, f := range found {
		if len(f.Refused) > 0 {
			continue
		}
		if groups = append(groups, GroupTOML(f.Spec)); f.Adoption.Shared != nil {
			shared = `
The shared sentinels remain unmanaged. They keep serving clients and vote together with each group's own sentinels.
Once no client needs them, run: redfleet adopt --leave-shared.
`
		}
	}
	if len(groups) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(w, `
Adoption restarts nothing, and changes none of these files.
It writes a drop-in for these units on each node. The next time an instance starts, for any reason, it moves to a
redfleet unit: its data is moved to the redfleet directory, and its configuration is copied there.
%s
For your spec file:

%s`, shared, strings.Join(groups, "\n"))
	return err
}

// GroupTOML formats a group as a spec entry.
func GroupTOML(g fleet.GroupSpec) string {
	var b strings.Builder
	line := func(key, value string) { fmt.Fprintf(&b, "%s = %s\n", key, value) }
	b.WriteString("[[group]]\n")
	line("name", strconv.Quote(g.Name))
	line("topology", strconv.Quote(string(g.Topology)))
	line("engine", strconv.Quote(g.Engine))
	line("nodes", quotedList(g.Nodes))
	line("port", strconv.Itoa(g.Port))
	if g.Password.File != "" {
		line("password", "{ file = "+strconv.Quote(g.Password.File)+" }")
	}
	if len(g.Modules) > 0 {
		line("modules", quotedList(g.Modules))
	}
	if g.UsesTLS() {
		line("tls", strconv.Quote(string(g.TLS)))
	}
	if g.OwnUsers != nil {
		line("own_users", strconv.FormatBool(*g.OwnUsers))
	}
	if q := g.Sentinel; g.Topology == fleet.Cluster {
		line("shards", strconv.Itoa(g.Shards))
		line("replicas", strconv.Itoa(g.Copies()-1))
		b.WriteString("\n[group.cluster]\n")
		line("node_timeout", strconv.Quote(g.Cluster.NodeTimeout.String()))
		if g.Cluster.Announce == fleet.AnnounceHostname {
			line("announce", strconv.Quote(g.Cluster.Announce))
		}
	} else {
		b.WriteString("\n[group.sentinel]\n")
		line("nodes", quotedList(q.Nodes))
		line("port", strconv.Itoa(q.Port))
		line("master_name", strconv.Quote(q.MasterName))
		line("quorum", strconv.Itoa(q.Quorum))
		line("down_after", strconv.Quote(q.DownAfter.String()))
		line("failover_timeout", strconv.Quote(q.FailoverTimeout.String()))
		line("parallel_syncs", strconv.Itoa(q.ParallelSyncs))
		if q.Announce == fleet.AnnounceHostname {
			line("announce", strconv.Quote(q.Announce))
		}
	}
	if g.Sentinel.Open {
		line("open", "true")
	}
	if len(g.Certificates.Names) > 0 {
		b.WriteString("\n[group.certificates]\n")
		line("names", quotedList(g.Certificates.Names))
	}
	if g.DefaultUser != nil {
		b.WriteString("\n[group.default_user]\n")
		if g.DefaultRules() != nil {
			line("commands", quotedList(g.DefaultUser.Commands))
		}
		if g.OpensDefault() {
			line("open", "true")
		}
	}
	for _, u := range g.Users {
		b.WriteString("\n[[group.user]]\n")
		line("name", strconv.Quote(u.Name))
		line("commands", quotedList(u.Commands))
		if len(u.Keys) > 0 {
			line("keys", quotedList(u.Keys))
		}
		if len(u.Channels) > 0 {
			line("channels", quotedList(u.Channels))
		}
	}
	if len(g.Config) > 0 {
		b.WriteString("\n[group.config]\n")
	}
	for _, name := range g.Config.Names() {
		value := quotedList(g.Config[name])
		if len(g.Config[name]) == 1 {
			value = strconv.Quote(g.Config[name][0])
		}
		line(name, value)
	}
	return b.String()
}

func quotedList(list []string) string {
	out := make([]string, len(list))
	for i, text := range list {
		out[i] = strconv.Quote(text)
	}
	return "[" + strings.Join(out, ", ") + "]"
}
