package view

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/ha/stats"
)

// Top writes one line per group or, for a single group, its history, servers and slow log.
func Top(w io.Writer, top inspect.Top, zone *time.Location, s Style) error {
	at := "  " + s.dim(top.At.In(zone).Format(time.TimeOnly))
	switch {
	case len(top.Groups) == 0:
		return writeLines(w, "", "fleet "+s.bold(top.Fleet)+" has no groups yet; create one with: redfleet apply FILE")
	case top.Groups[0].History == nil:
		return errors.Join(writeLines(w, "", s.bold(top.Fleet)+at), summary(w, top.Status, s), groupTotals(w, top.Groups, s))
	}
	g := top.Groups[0]
	title := top.Fleet + "/" + s.bold(g.Name)
	if top.Status != nil { // it names the group
		title = s.bold(top.Fleet)
	}
	return errors.Join(writeLines(w, "", title+at), summary(w, top.Status, s), writeLines(w, "", ""),
		sparklines(w, g, zone, s), writeLines(w, "", ""),
		serverStats(w, "", g, s), writeLines(w, "", ""), SlowLog(w, g.Slow, zone, s))
}

func figuresTable(s Style, first ...string) table.Writer {
	return newTable(s, append(first, "memory", "keys", "cmd/s", "clients", "hits", "evict/s", "lag", "latency")...)
}

// figuresRow returns first, followed by the cells of figuresTable.
func figuresRow(f *stats.Figures, s Style, first ...any) table.Row {
	if f == nil {
		return append(first, "-", "-", "-", "-", "-", "-", "-", "-")
	}
	memory, hits, lag, latency := size(float64(f.Memory)), "-", "-", "-"
	if f.MaxMemory > 0 {
		if memory += " of " + size(float64(f.MaxMemory)); f.NearlyFull() {
			memory = s.warn(memory)
		}
	}
	if f.HitRate != nil {
		hits = percent(*f.HitRate)
	}
	if f.Lag != nil {
		lag = size(float64(*f.Lag))
	}
	if f.Latency != nil {
		latency = microseconds(float64(*f.Latency))
	}
	return append(first, memory, quantity(float64(f.Keys)), quantity(f.Commands), quantity(float64(f.Clients)), hits,
		quantity(f.Evictions), lag, latency)
}

// groupTotals writes the groups, busiest first, and the first problem of each.
func groupTotals(w io.Writer, groups []stats.Group, s Style) error {
	load := func(g stats.Group) float64 { return cmp.Or(g.Total, &stats.Figures{Commands: math.Inf(1)}).Commands }
	t, problems := figuresTable(s, "group"), ""
	for _, g := range slices.SortedStableFunc(slices.Values(groups), func(a, b stats.Group) int { return cmp.Compare(load(b), load(a)) }) {
		t.AppendRow(figuresRow(g.Total, s, g.Name))
		if i := slices.IndexFunc(g.Servers, func(server stats.Server) bool { return server.Problem != "" }); i >= 0 {
			problems += "\n" + s.warn(g.Name+" on "+g.Servers[i].Node+": "+g.Servers[i].Problem)
		}
		if full := fullShards(g); full != "" {
			problems += "\n" + s.warn(g.Name+": "+full)
		}
	}
	return writeLines(w, "", t.Render()+problems)
}

// fullShards names the shards that are short of memory, unless the total shows it.
func fullShards(g stats.Group) string {
	if len(g.FullShards) == 0 || g.Total.NearlyFull() {
		return ""
	}
	var names []string
	for _, shard := range g.FullShards {
		names = append(names, fmt.Sprint("shard ", shard))
	}
	return "memory is full or nearly full in " + strings.Join(names, ", ")
}

// statusStats writes the servers of the named group, if all has it.
func statusStats(w io.Writer, all []stats.Group, name string, s Style) error {
	if i := slices.IndexFunc(all, func(g stats.Group) bool { return g.Name == name }); i >= 0 {
		return serverStats(w, "  ", all[i], s)
	}
	return nil
}

// serverStats writes a group's servers, the total of a cluster, and why figures are missing.
func serverStats(w io.Writer, indent string, g stats.Group, s Style) error {
	t, problems, cluster := figuresTable(s, "server", "role"), []string{""}, false
	for _, server := range g.Servers {
		name, role := server.Node, cmp.Or(string(server.Role), "-")
		if server.Shard != nil {
			name, cluster = fmt.Sprintf("%s:%d", name, server.Addr.Port), true
			role = fmt.Sprintf("%s %d", cmp.Or(server.Role, "shard"), *server.Shard)
		}
		t.AppendRow(figuresRow(server.Figures, s, name, role))
		if line := s.warn(server.Node + ": " + server.Problem); server.Problem != "" && !slices.Contains(problems, line) {
			problems = append(problems, line)
		}
	}
	if cluster {
		t.AppendRow(figuresRow(g.Total, s, "total", "masters"))
	}
	if full := fullShards(g); full != "" {
		problems = append(problems, s.warn(full))
	}
	return writeLines(w, indent, t.Render()+strings.Join(problems, "\n"))
}

// sparklines writes a sparkline for each total, and the marks below them.
func sparklines(w io.Writer, g stats.Group, zone *time.Location, s Style) error {
	h := g.History
	width := min(60, s.remainingWidth(44))
	perCell := (len(h.Masters) + width - 1) / width
	step := time.Duration(h.Step) * time.Second
	t, now := newTable(s, "", "now", "peak", "last "+Age(time.Duration(len(h.Masters))*step)), figuresRow(g.Total, s)
	current := currentValues(g.Total)
	for i, series := range []struct {
		name   string
		values []*float64
		format func(float64) string
	}{
		{"memory", h.Memory, size}, {"keys", h.Keys, quantity}, {"cmd/s", h.Commands, quantity}, {"clients", h.Clients, quantity},
		{"hits", h.HitRate, percent}, {"evict/s", h.Evictions, quantity}, {"lag", h.Lag, size}, {"latency", h.Latency, microseconds},
	} {
		peak := "-"
		if highest := largest(append(slices.Clip(series.values), current[i])); highest != nil {
			peak = series.format(*highest)
		}
		t.AppendRow(table.Row{series.name, now[i], peak, sparkline(series.values, perCell)})
	}
	cells, notes := []rune(strings.Repeat(" ", (len(h.Masters)+perCell-1)/perCell)), ""
	for i, m := range h.Marks {
		letter := map[bool]rune{true: 'F', false: 'O'}[m.Kind == stats.MarkFailover]
		if cell := min(int(m.At.Sub(h.Start)/step)/perCell, len(cells)-1); !m.At.Before(h.Start) && cells[cell] != 'F' {
			cells[cell] = letter
		}
		if i >= len(h.Marks)-3 {
			notes += fmt.Sprintf("\n%s %s %s", s.warn(string(letter)), s.dim(m.At.In(zone).Format(time.TimeOnly)), m.What)
		}
	}
	if strings.TrimSpace(string(cells)) != "" {
		t.AppendRow(table.Row{"", "", "", s.warn(string(cells))})
	}
	if most := slices.Max(h.Masters); slices.ContainsFunc(h.Masters, func(n int) bool { return n > 0 && n < most }) {
		notes += "\n" + s.dim(fmt.Sprintf("some totals cover fewer than %d masters", most))
	}
	return writeLines(w, "", t.Render()+notes)
}

// currentValues returns the figures in the order of figuresRow. The history lags behind them by a few seconds.
func currentValues(f *stats.Figures) [8]*float64 {
	if f == nil {
		return [8]*float64{}
	}
	optional := func(n *int64) *float64 {
		if n == nil {
			return nil
		}
		return new(float64(*n))
	}
	return [8]*float64{optional(&f.Memory), optional(&f.Keys), &f.Commands, optional(&f.Clients),
		f.HitRate, &f.Evictions, optional(f.Lag), optional(f.Latency)}
}

// sparkline draws the largest of every perCell values, on a scale from 0 to the largest of all. A gap is a space.
func sparkline(values []*float64, perCell int) string {
	bars, peak := []rune("▁▂▃▄▅▆▇█"), largest(values)
	var line strings.Builder
	for cell := range slices.Chunk(values, perCell) {
		switch value := largest(cell); {
		case value == nil:
			line.WriteRune(' ')
		case *value <= 0:
			line.WriteRune(bars[0])
		default:
			line.WriteRune(bars[int(math.Round(*value / *peak * float64(len(bars)-1)))])
		}
	}
	return line.String()
}

// largest returns the largest known value, or nil.
func largest(values []*float64) (found *float64) {
	for _, v := range values {
		if v != nil && (found == nil || *v > *found) {
			found = v
		}
	}
	return found
}

// SlowLog writes slow log entries, with their arguments and clients if they have any.
func SlowLog(w io.Writer, entries []stats.SlowEntry, zone *time.Location, s Style) error {
	if len(entries) == 0 {
		return writeLines(w, "", s.dim("the slow log is empty"))
	}
	header := []string{"slow log", "server", "took", "client", "command"}
	withClients := slices.ContainsFunc(entries, func(e stats.SlowEntry) bool { return e.Client != "" })
	if !withClients {
		header = slices.Delete(header, 3, 4)
	}
	t := newTable(s, header...)
	for _, e := range entries {
		words := []string{printable(e.Command)}
		for _, argument := range e.Arguments {
			words = append(words, printable(argument))
		}
		row := table.Row{e.At.In(zone).Format("Jan _2 15:04:05"), fmt.Sprintf("%s:%d", e.Node, e.Addr.Port),
			fmt.Sprintf("%.1f ms", float64(e.Micros)/1000)}
		if withClients {
			row = append(row, slowClient(e))
		}
		t.AppendRow(append(row, strings.Join(words, " ")))
	}
	return write(w, "", t)
}

func slowClient(e stats.SlowEntry) string {
	client := e.Client
	if e.ClientName != "" {
		client += " " + printable(e.ClientName)
	}
	switch {
	case e.Proxy != "":
		return client + " (proxy " + printable(e.Proxy) + ")"
	case e.MaybeProxy != "":
		return client + " (direct or proxy " + printable(e.MaybeProxy) + ")"
	}
	return client
}

// printable quotes a word that is empty or has spaces, quotes or control characters. Any client can choose it.
func printable(word string) string {
	if quoted := strconv.Quote(word); word == "" || strings.Contains(word, " ") || quoted != `"`+word+`"` {
		return quoted
	}
	return word
}

// scaled formats n with the largest unit that fits, and one decimal below 10.
func scaled(n, base float64, units ...string) string {
	for len(units) > 1 && n >= base {
		n, units = n/base, units[1:]
	}
	if n >= 10 {
		n = math.Round(n)
	}
	return strconv.FormatFloat(math.Round(10*n)/10, 'f', -1, 64) + units[0]
}

func size(n float64) string { return scaled(n, 1024, " B", " KiB", " MiB", " GiB", " TiB") }

func microseconds(n float64) string { return scaled(n/1000, 1000, " ms", " s") }

func quantity(n float64) string {
	if n < 10_000 {
		return scaled(n, 1, "")
	}
	return scaled(n, 1000, "", "k", "M", "G")
}

func percent(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }
