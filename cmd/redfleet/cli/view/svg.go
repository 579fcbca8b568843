package view

import (
	"cmp"
	"fmt"
	"html"
	"io"
	"slices"
	"strings"

	pretty "github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/text"
)

// Dimensions in pixels. Nodes are columns and shards are rows, so no arrow crosses a box.
const (
	svgMargin, svgLine      = 20, 18
	svgColumn, svgRow       = 190, 72
	svgBoxWidth, svgBoxHigh = 166, 44
	svgLetter               = 7
	svgLeastWidth           = 620
)

const svgHead = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" font-family="sans-serif" font-size="12" role="img">
<title>%[3]s</title>
<defs><marker id="to" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto"><path d="M0 0L8 4L0 8z" fill="#555"/></marker></defs>
<rect width="100%%" height="100%%" fill="#fff"/>
`

// box is one instance in the drawing.
type box struct {
	node, title, detail string
	master, well        bool
}

// SVG draws the instances on each node and their replication links.
func SVG(w io.Writer, st fleetstatus.Status) error {
	d := drawing{width: svgLeastWidth, y: svgMargin}
	for _, a := range st.Groups {
		d.width = max(d.width, 2*svgMargin+svgColumn*len(machinesOf(rowsOf(a))))
	}
	for _, a := range st.Groups {
		d.group(st.Fleet, a)
	}
	if len(st.Groups) == 0 {
		d.line("", "fleet "+st.Fleet+" has no groups yet")
	}
	_, err := fmt.Fprintf(w, svgHead+"%[4]s</svg>\n", d.width, d.y+svgMargin, html.EscapeString("fleet "+st.Fleet), d.String())
	return err
}

// rowsOf returns one row per shard and one for the sentinels.
func rowsOf(a fleet.Assessment) (rows [][]box) {
	all := a.Shards
	if len(all) == 0 {
		all = []fleet.ShardStatus{{Master: a.Master, Replicas: a.Replicas}}
	}
	for _, shard := range all {
		var row []box
		of, detail := "", ""
		if shard.Shard > 0 {
			of, detail = fmt.Sprintf("shard %d ", shard.Shard), text.Count(shard.Slots.Count(), "slot")
		}
		if m := shard.Master; m != nil {
			row = append(row, box{m.Node, fmt.Sprintf("%smaster :%d", of, m.Addr.Port), cmp.Or(detail, m.Addr.Host), true, true})
		}
		for _, r := range shard.Replicas {
			row = append(row, box{r.Node, fmt.Sprintf("%s%s :%d", of, roleOf(r), r.Addr.Port), link(a, r, Style{}), false, r.Link == "up"})
		}
		rows = append(rows, row)
	}
	var sentinels []box
	for _, s := range a.Sentinels {
		sentinels = append(sentinels, box{s.Node, fmt.Sprintf("sentinel :%d", s.Addr.Port), describeSentinel(a, s), false, s.OK})
	}
	return slices.DeleteFunc(append(rows, sentinels), func(row []box) bool { return len(row) == 0 })
}

// machinesOf returns the node names, sorted with n2 before n10.
func machinesOf(rows [][]box) (nodes []string) {
	for _, b := range slices.Concat(rows...) {
		nodes = append(nodes, b.node)
	}
	slices.SortFunc(nodes, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	return slices.Compact(nodes)
}

// drawing grows downwards from y.
type drawing struct {
	strings.Builder
	width, y int
}

func (d *drawing) text(x, y int, style, words string) {
	fmt.Fprintf(d, "<text x=\"%d\" y=\"%d\"%s>%s</text>\n", x, y, style, html.EscapeString(strings.TrimSpace(words)))
}

func (d *drawing) line(style, words string) {
	d.y += svgLine
	d.text(svgMargin, d.y, style, words)
}

func (d *drawing) group(fleetName string, a fleet.Assessment) {
	d.line(` font-size="16" font-weight="bold"`, fmt.Sprintf("%s/%s: %s", fleetName, a.Name, a.State))
	for words := range strings.Lines(pretty.WrapSoft(a.Reason, (d.width-2*svgMargin)/svgLetter)) {
		d.line(` fill="#444"`, words)
	}
	d.y += svgLine
	rows := rowsOf(a)
	machines, high := machinesOf(rows), 2*svgLine+len(rows)*svgRow
	for i, node := range machines {
		x := svgMargin + i*svgColumn
		fmt.Fprintf(d, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"%d\" rx=\"8\" fill=\"#f1f3f5\"/>\n", x, d.y, svgColumn-8, high)
		d.text(x+8, d.y+svgLine, ` font-weight="bold"`, pretty.Snip(node, svgBoxWidth/svgLetter, "…"))
	}
	for i, row := range rows {
		d.row(row, machines, d.y+2*svgLine+i*svgRow)
	}
	d.y += high + svgLine
}

// row draws its boxes, and below them an arrow from the master to each replica.
func (d *drawing) row(row []box, machines []string, y int) {
	left := func(b box) int { return svgMargin + 8 + slices.Index(machines, b.node)*svgColumn }
	for _, b := range row {
		fill, ink, dashes := "#fff", "#1c4f8a", ""
		if !b.well {
			ink, dashes = "#b3261e", ` stroke-dasharray="4 3"`
		}
		letters := ink
		if b.master {
			fill, letters = ink, "#fff"
		}
		fmt.Fprintf(d, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"%d\" rx=\"5\" fill=\"%s\" stroke=\"%s\"%s/>\n", left(b), y, svgBoxWidth, svgBoxHigh, fill, ink, dashes)
		d.text(left(b)+8, y+svgLine, fmt.Sprintf(` fill="%s" font-weight="bold"`, letters), b.title)
		d.text(left(b)+8, y+2*svgLine, fmt.Sprintf(` fill="%s"`, letters), pretty.Snip(b.detail, svgBoxWidth/svgLetter, "…"))
		if row[0].master && !b.master {
			fmt.Fprintf(d, "<path d=\"M%d %dv16H%dv-16\" fill=\"none\" stroke=\"#555\"%s marker-end=\"url(#to)\"/>\n", left(row[0])+svgBoxWidth/2, y+svgBoxHigh, left(b)+svgBoxWidth/2, dashes)
		}
	}
}
