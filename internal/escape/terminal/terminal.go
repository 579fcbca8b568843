// Package terminal escapes the control characters in what a command prints.
package terminal

import (
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/redfleet/redfleet/internal/escape"
)

// ColorMark is a random last parameter that identifies this process's own colors, so that no other text can imitate
// them. It has the form of a parameter because table layout preserves those. A Writer removes it.
func ColorMark() int { return colorMark }

var (
	colorMark = int(rand.Int32() | 1<<30)
	ownEnd    = ";" + strconv.Itoa(colorMark) + "m"
	color     = regexp.MustCompile(`^\x1b\[[0-9;]+m`)
)

const colorReset = "\x1b[0m"

// Writer escapes the control characters in everything that is written to it, except line breaks, tabs and colors with
// the ColorMark. Each Write must hold whole characters. JSON and TOML keep their values, because the only control
// characters that their encoders leave are written as \uXXXX.
type Writer struct {
	raw     io.Writer
	colored atomic.Bool
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer { return &Writer{raw: w} }

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	text := strings.ReplaceAll(controls(string(p), true, &w.colored), ownEnd, "m")
	if _, err := io.WriteString(w.raw, text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw returns the destination of a Writer, for binary data and cursor control. Any other writer is returned unchanged.
func Raw(w io.Writer) io.Writer {
	if escaping, ok := w.(*Writer); ok {
		return escaping.raw
	}
	return w
}

// Line escapes what a Writer would, and also line breaks. It is for text that is about to be laid out, such as a table
// cell. It returns its own results unchanged.
func Line(text string) string { return controls(text, false, new(atomic.Bool)) }

// controls escapes text. colored records whether an own color has been seen, after which a reset is expected.
func controls(text string, keepBreaks bool, colored *atomic.Bool) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		sequence := ""
		if r == '\x1b' {
			sequence = color.FindString(text)
		}
		switch {
		case strings.HasSuffix(sequence, ownEnd), sequence == colorReset && colored.Load():
			colored.Store(true)
			b.WriteString(sequence)
			size = len(sequence)
		case r == '\t', keepBreaks && (r == '\n' || strings.HasPrefix(text, "\r\n")):
			b.WriteRune(r)
		case r == '\x7f': // JSON has no \x7f
			b.WriteString(`\u007f`)
		case escape.IsControl(r), r == utf8.RuneError && size == 1:
			b.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		default:
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}
