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
)

// shoot writes a screenshot of the manual, where a folder is named for them.
func (s *site) shoot(name string) {
	s.t.Helper()
	dir := os.Getenv("REDFLEET_PAGE_SHOTS")
	if dir == "" {
		return
	}
	shot, err := png.Decode(bytes.NewReader(s.Screenshot()))
	if err != nil {
		s.t.Fatal(err)
	}
	var file bytes.Buffer
	err = (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&file, fewColours(shot))
	if err = cmp.Or(err, os.WriteFile(filepath.Join(dir, "page-"+name+".png"), file.Bytes(), 0o644)); err != nil {
		s.t.Fatal(err)
	}
}

// fewColours keeps the 256 that are used most, which makes the file much smaller.
func fewColours(shot image.Image) image.Image {
	box, uses := shot.Bounds(), map[color.Color]int{}
	for y := range box.Dy() {
		for x := range box.Dx() {
			uses[shot.At(x, y)]++
		}
	}
	colours := slices.SortedFunc(maps.Keys(uses), func(a, b color.Color) int { return uses[b] - uses[a] })
	small := image.NewPaletted(box, colours[:min(256, len(colours))])
	draw.Draw(small, box, shot, box.Min, draw.Src)
	return small
}
