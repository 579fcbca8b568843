package history

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"
)

// Timeline dimensions in pixels. The timeline wraps into strips of stripTime each, to leave space
// for fault names.
const (
	stripTime  = time.Minute
	gutter     = 170
	plotWidth  = 1380
	laneHeight = 11
	laneGap    = 2
	clientRow  = 13
	groupGap   = 9
	faultRow   = 20
	axisRow    = 22
	stripGap   = 18
	headHeight = 96
	nameWidth  = 7 // approximate width of a character in a fault name
	// visibleGap is the shortest time without an acknowledged write that is drawn.
	visibleGap = 250 * time.Millisecond
)

// Colours for a light background, as listed in the legend.
const (
	colorMaster   = "#1f5fbf"
	colorReplica  = "#a9cdf2"
	colorUnlinked = "#f2b134"
	colorLoading  = "#a884d6"
	colorSilent   = "#dcdcdc"
	colorWritten  = "#3a9d5d"
	colorGap      = "#d7263d"
	colorError    = "#7a1020"
	colorDual     = "#d7263d"
	colorFault    = "#f7c9a0"
	colorRecovery = "#fdf0dc"
	colorText     = "#222222"
	colorFaint    = "#777777"
)

// SVG draws the timeline of a history: a lane for each group's server with its role,
// a lane for each group's clients, and the faults as bands behind them.
func SVG(w io.Writer, h History, r Result) error {
	d := drawing{h: h, bad: violated(r)}
	strips := max(1, int((h.Length+stripTime-1)/stripTime))
	width, height := gutter+plotWidth+20, headHeight+strips*(d.stripHeight()+stripGap)
	d.put(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d" font-family="DejaVu Sans, Helvetica, Arial, sans-serif">`,
		width, height, width, height)
	d.put(`<rect width="%d" height="%d" fill="#ffffff"/>`, width, height)
	d.head(r)
	for i := range strips {
		d.strip(i, headHeight+i*(d.stripHeight()+stripGap))
	}
	d.put(`</svg>`)
	_, err := d.out.WriteTo(w)
	return err
}

type drawing struct {
	h   History
	bad map[int]bool // faults with violated claims
	out bytes.Buffer
}

func (d *drawing) put(format string, args ...any) {
	fmt.Fprintf(&d.out, format+"\n", args...)
}

func (d *drawing) text(x, y, size int, colour, anchor, text string) {
	d.put(`<text x="%d" y="%d" font-size="%d" fill="%s" text-anchor="%s">%s</text>`, x, y, size, colour, anchor, escape(text))
}

// bar draws an interval in a lane, with meaning as its tooltip.
func (d *drawing) bar(s strip, from, to time.Duration, y, height int, colour, meaning string) {
	from, to = max(from, s.from), min(to, s.to)
	if from > to || (from == to && from == s.to) {
		return
	}
	x := s.x(from)
	d.put(`<rect x="%.1f" y="%d" width="%.1f" height="%d" fill="%s"><title>%s</title></rect>`, x, y, max(0.8, s.x(to)-x), height, colour, escape(meaning))
}

func escape(text string) string {
	return strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&quot;").Replace(text)
}

// violated returns the numbers of the faults with violated claims.
func violated(r Result) map[int]bool {
	bad := map[int]bool{}
	for _, row := range r.Rows {
		if row.Fault != nil && len(row.violations()) > 0 {
			bad[row.Fault.Number] = true
		}
	}
	return bad
}

// head draws the title, totals and legend.
func (d *drawing) head(r Result) {
	d.text(12, 26, 17, colorText, "start", d.h.Title)
	t := r.Total
	d.text(12, 47, 12, colorText, "start", fmt.Sprintf("faults: %d in %.0f s · %d writes acknowledged, %d lost (%d confirmed by all "+
		"replicas) · longest without a master %.1f s · two masters for at most %d ms · %d violations (faults with "+
		"violations are labeled in red)",
		len(d.h.Faults), d.h.Length.Seconds(), t.Acknowledged, t.Lost, t.LostWaited, t.Gap.Seconds(), t.Dual.Milliseconds(), len(r.Violations)))
	x := 12
	for _, entry := range [][2]string{{colorMaster, "master"}, {colorReplica, "replica"}, {colorUnlinked, "replica without a link"},
		{colorLoading, "loading"}, {colorSilent, "not responding"}, {colorWritten, "clients write"},
		{colorGap, "no write acknowledged for 250 ms; above a lane: two writable masters"}, {colorError, "client error"},
		{colorFault, "fault"}, {colorRecovery, "recovery"}} {
		d.put(`<rect x="%d" y="62" width="14" height="11" fill="%s" stroke="#999999" stroke-width="0.5"/>`, x, entry[0])
		d.text(x+19, 72, 11, colorText, "start", entry[1])
		x += 19 + 6*len([]rune(entry[1])) + 18
	}
}
