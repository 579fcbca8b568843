package view

import (
	"strings"
	"unicode/utf8"
)

// Hint is a suggested next command with a short description.
type Hint struct{ Command, What string }

// Hints formats hints one per line, without a final newline. If a line is too wide, descriptions go
// above the commands, because wrapped lines are hard to copy.
func Hints(list []Hint, s Style) string {
	width, words := 0, 0
	for _, h := range list {
		width = max(width, utf8.RuneCountInString(h.Command))
		words = max(words, utf8.RuneCountInString(h.What))
	}
	var b strings.Builder
	b.WriteString(s.dim("next steps"))
	for _, h := range list {
		if beside := width + words + len("     # "); s.Width > 0 && beside > s.Width {
			b.WriteString("\n  " + s.dim("# "+h.What) + "\n  " + h.Command)
			continue
		}
		pad := strings.Repeat(" ", width-utf8.RuneCountInString(h.Command))
		b.WriteString("\n  " + h.Command + pad + "   " + s.dim("# "+h.What))
	}
	return b.String()
}

// Progress formats a progress message.
func Progress(text string, s Style) string { return s.dim("· " + text) }
