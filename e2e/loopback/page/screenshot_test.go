//go:build long

package page

import (
	"bytes"
	"cmp"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
)

// screenshot saves a screenshot for the manual if REDFLEET_PAGE_SHOTS is set.
func (s *site) screenshot(name string) {
	s.t.Helper()
	dir := os.Getenv("REDFLEET_PAGE_SHOTS")
	if dir == "" {
		return
	}
	shot, err := png.Decode(bytes.NewReader(s.Screenshot()))
	fleettest.Must(s.t, err)
	var file bytes.Buffer
	err = (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&file, reduceColors(shot))
	if err = cmp.Or(err, os.WriteFile(filepath.Join(dir, "page-"+name+".png"), file.Bytes(), 0o644)); err != nil {
		s.t.Fatal(err)
	}
}

// reduceColors reduces shot to 256 colors, to shrink the file. It keeps the most frequent, and one of every hue.
func reduceColors(shot image.Image) image.Image {
	box, uses := shot.Bounds(), map[color.Color]int{}
	for y := range box.Dy() {
		for x := range box.Dx() {
			uses[shot.At(x, y)]++
		}
	}
	colours := slices.SortedFunc(maps.Keys(uses), func(a, b color.Color) int { return uses[b] - uses[a] })
	var distinct, rest []color.Color
	seen := map[[3]uint32]bool{}
	for _, c := range colours {
		r, g, b, _ := c.RGBA()
		if cell := [3]uint32{r >> 13, g >> 13, b >> 13}; seen[cell] {
			rest = append(rest, c)
		} else {
			seen[cell], distinct = true, append(distinct, c)
		}
	}
	colours = append(distinct, rest...)
	small := image.NewPaletted(box, colours[:min(256, len(colours))])
	draw.Draw(small, box, shot, box.Min, draw.Src)
	return small
}
