package replay

import (
	"fmt"
	"html"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Dimensions in pixels. Time runs downward, so the drawing fits a phone and labels never overlap.
const (
	margin, line, rowGap  = 16, 17, 6
	timeWidth, laneWidth  = 66, 26
	textWidth, aboutWidth = 310, 66
	rowMiddle             = 12
	// letter is a generous character width.
	letter = 7.2
	// pause is the shortest gap between steps that gets a label.
	pause = time.Second
)

const bold = ` font-weight="bold"`

// Light colors are attributes, so they need no style sheet. Dark colors use classes.
const svgHead = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" font-family="system-ui, sans-serif" font-size="13" role="img">
<title>%[3]s</title>
<style>@media (prefers-color-scheme: dark) {
.paper{fill:#161b22} .band{fill:#3a1f24} .ink{fill:#e6edf3} .dim{fill:#9da7b3} .idle{fill:#4a535e} .good{fill:#3fb950} .bad{fill:#ff7b72} .vote{fill:#79b8ff} .wait{fill:#e3b341}
}</style>
`

// paint is a CSS class and its light color.
type paint struct{ class, light string }

func paper() paint { return paint{"paper", "#fff"} }
func band() paint  { return paint{"band", "#fdeeed"} }
func ink() paint   { return paint{"ink", "#1f2328"} }
func dim() paint   { return paint{"dim", "#59636e"} }
func idle() paint  { return paint{"idle", "#c5ccd3"} }
func good() paint  { return paint{"good", "#1a7f37"} }
func bad() paint   { return paint{"bad", "#cf222e"} }
func vote() paint  { return paint{"vote", "#0860ca"} }
func wait() paint  { return paint{"wait", "#9a6700"} }

func (p paint) String() string { return fmt.Sprintf(`class="%s" fill="%s"`, p.class, p.light) }

// drawing grows downward from y. Its layers are declared bottom to top.
type drawing struct {
	Replay
	bands, back, front strings.Builder
	width, y           int
}

// SVG draws the replay, with timestamps in zone.
func SVG(w io.Writer, r Replay, zone *time.Location) error {
	d := &drawing{Replay: r, y: margin, width: 2*margin + timeWidth + len(r.Lanes)*laneWidth + 8 + textWidth}
	for _, words := range wrap(r.Title(), (d.width-2*margin)*2/3) {
		d.y += 21
		d.text(margin, d.y, ink(), ` font-size="17" font-weight="bold"`, words)
	}
	d.paragraph(margin, dim(), "", r.Began.In(zone).Format("2006-01-02 15:04:05.000 MST"))
	d.y += rowGap
	for _, f := range r.Summary {
		d.y += 2
		d.text(margin, d.y+line, dim(), "", f.About)
		d.paragraph(margin+aboutWidth, ink(), "", f.Text)
	}
	d.scale()
	d.heads()
	d.timeLine()
	d.legend(d.laneColors())
	d.y += line / 2
	d.paragraph(margin, dim(), bold, "Unknown")
	for _, words := range r.Unknown {
		d.text(margin, d.y+line, dim(), "", "•")
		d.paragraph(margin+12, dim(), "", words)
	}
	_, err := fmt.Fprintf(w, svgHead+"<rect width=\"100%%\" height=\"100%%\" %[4]s/>\n<g shape-rendering=\"crispEdges\">\n%[5]s</g>\n%[6]s</svg>\n",
		d.width, d.y+margin, escape(r.Title()), paper(), d.bands.String()+d.back.String(), d.front.String())
	return err
}

// escape escapes s for XML and blanks unprintable characters.
func escape(s string) string {
	return html.EscapeString(strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return ' '
		}
		return r
	}, s))
}

func wrap(words string, pixels int) (lines []string) {
	for l := range strings.Lines(text.WrapSoft(words, int(float64(pixels)/letter))) {
		lines = append(lines, strings.TrimSpace(l))
	}
	return lines
}

func (d *drawing) text(x, y int, p paint, style, words string) {
	fmt.Fprintf(&d.front, "<text x=\"%d\" y=\"%d\" %s%s>%s</text>\n", x, y, p, style, escape(words))
}

func (d *drawing) paragraph(x int, p paint, style, words string) {
	capacity := d.width - margin - x
	if style == bold {
		capacity = capacity * 8 / 9
	}
	for _, l := range wrap(words, capacity) {
		d.y += line
		d.text(x, d.y, p, style, l)
	}
}

func rect(to *strings.Builder, x, y, width, height int, p paint) {
	fmt.Fprintf(to, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"%d\" %s/>\n", x, y, width, height, p)
}

func (d *drawing) dot(x, y int, p paint) {
	fmt.Fprintf(&d.front, "<circle cx=\"%[1]d\" cy=\"%[2]d\" r=\"7\" %[3]s/><circle cx=\"%[1]d\" cy=\"%[2]d\" r=\"5\" %[4]s/>\n", x, y, paper(), p)
}

func laneX(i int) int { return margin + timeWidth + i*laneWidth + laneWidth/2 }

// heads draws the lane names, slanted to fit.
func (d *drawing) heads() {
	const longest = 32
	names, most := make([]string, len(d.Lanes)), 0
	for i, lane := range d.Lanes {
		names[i] = text.Snip(strings.Trim(lane, "()"), longest, "…")
		most = max(most, len(names[i]))
	}
	d.y += line + int(float64(most)*letter*0.7)
	for i, name := range names {
		x := laneX(i) - 2
		d.text(x, d.y, ink(), fmt.Sprintf(` font-weight="bold" transform="rotate(-40 %d %d)"`, x, d.y), name)
	}
	d.y += rowGap
}

func (d *drawing) timeLine() {
	x := laneX(len(d.Lanes)) - laneWidth/2 + 8
	// The lanes are drawn down to from, in their state as of at.
	from, at := d.y, d.Began.Add(-1)
	for i, s := range d.Steps {
		if i > 0 && s.At.Sub(at) >= pause {
			d.y += 2
			d.paragraph(x, dim(), ` font-style="italic" font-size="12"`, formatDuration(s.At.Sub(at))+" later")
			d.y += rowGap + 2
		}
		y := d.y + rowMiddle + 1
		d.lanes(from, y, at)
		from, at = y, s.At
		p, key := toneOf(s)
		d.text(margin+timeWidth-4, d.y+line, dim(), ` font-size="12" text-anchor="end"`, s.Offset())
		d.dot(laneX(slices.Index(d.Lanes, s.Lane)), y, p)
		if key && !slices.ContainsFunc(d.Steps[:i], func(b Step) bool { return b.Word == s.Word }) {
			d.paragraph(x, p, bold, s.Text)
		} else {
			d.paragraph(x, ink(), "", s.Text)
		}
		d.y += rowGap
	}
	d.y += rowGap
	d.lanes(from, d.y, at)
}

// lanes draws a segment of each lane in its state just after at.
func (d *drawing) lanes(top, bottom int, at time.Time) {
	g := d.Clients.Gap
	without := g != nil && !at.Before(g.From) && at.Before(g.Until)
	if without { // the band starts and ends between rows
		rect(&d.bands, 0, top-rowMiddle, d.width, bottom-top, band())
	}
	for i, lane := range d.Lanes {
		p := d.role(lane, at)
		if lane == LaneClients && without {
			p = bad()
		} else if lane == LaneClients && g != nil {
			p = good()
		}
		width := 6
		if p == idle() {
			width = 2
		}
		rect(&d.back, laneX(i)-width/2, top, width, bottom-top, p)
	}
}

// role returns the color of a node's server just after at.
func (d *drawing) role(lane string, at time.Time) paint {
	server, p := d.To, idle()
	if lane == nodeOf(d.From) {
		server, p = d.From, good()
	} else if lane != nodeOf(d.To) {
		return p
	} else if g := d.Clients.Gap; g != nil && !at.Before(g.Until) {
		return good()
	}
	for _, s := range d.Steps {
		if s.At.After(at) || s.Of != server || server == d.To && d.Clients.Gap != nil {
			continue
		}
		switch s.Word {
		case fleet.MarkServes, fleet.MarkPromoted, "+promoted-slave":
			p = good()
		case fleet.MarkHeld:
			if p = wait(); d.Clients.HeldMS != nil && at.Sub(s.At).Milliseconds() > *d.Clients.HeldMS {
				p = idle()
			}
		case fleet.MarkEnded, fleet.MarkEnding, fleet.MarkSilent, fleet.MarkRefuses, fleet.MarkUnanswered, fleet.MarkSuspected, fleet.MarkFailed:
			p = bad()
		case fleet.MarkDemoted, fleet.MarkFollows:
			p = idle()
		}
	}
	return p
}

// toneOf returns a step's color and whether it is a key event.
func toneOf(s Step) (p paint, key bool) {
	switch s.Word {
	case fleet.MarkEnded, fleet.MarkEnding, fleet.MarkDiscarded, "+odown":
		return bad(), true
	case fleet.MarkSilent, fleet.MarkRefuses, fleet.MarkUnanswered, fleet.MarkLinkLost, fleet.MarkSuspected, fleet.MarkFailed, "+sdown", "+tilt":
		return bad(), false
	case fleet.MarkAsked, fleet.MarkPlanned, "+elected-leader":
		return vote(), true
	case "+try-failover", "+vote-for-leader", "+selected-slave", "+failover-state-wait-promotion":
		return vote(), false
	case fleet.MarkPromoted:
		return good(), true
	case fleet.MarkServes, fleet.MarkFollows, "+promoted-slave", "+switch-master":
		return good(), false
	case fleet.MarkHeld, fleet.MarkWaited:
		return wait(), true
	}
	if strings.HasPrefix(s.Word, "-failover-abort") {
		return bad(), true
	}
	return dim(), false
}
