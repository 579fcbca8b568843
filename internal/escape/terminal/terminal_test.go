package terminal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
)

func written(text string) string {
	var b strings.Builder
	io.WriteString(NewWriter(&b), text)
	return b.String()
}

func TestWriter(t *testing.T) {
	own := fmt.Sprintf("\x1b[31;1;%dm", ColorMark())
	for name, c := range map[string]struct{ text, want string }{
		"ordinary text":       {"a\tb \\ \"é\" 東京 \ufffd\r\n\n", "a\tb \\ \"é\" 東京 \ufffd\r\n\n"},
		"a foreign color":     {"\x1b[31mred\x1b[0m", `\x1b[31mred\x1b[0m`},
		"a title":             {"\x1b]0;title\a", `\x1b]0;title\a`},
		"overwriting":         {"a\rb\bc\x00\x7f", `a\rb\bc\x00\u007f`},
		"eight-bit controls":  {"\x9b2J\u009b2J", `\x9b2J\u009b2J`},
		"reordering":          {"a\u202eb\u2028", `a\u202eb\u2028`},
		"an own color":        {own + "red\x1b[0m", "\x1b[31;1mred\x1b[0m"},
		"inside an own color": {own + "\x1b[32m\x1b[2J\x1b[0m", "\x1b[31;1m" + `\x1b[32m\x1b[2J` + "\x1b[0m"},
	} {
		if got := written(c.text); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if line := Line(c.text); strings.ContainsAny(line, "\r\n") || Line(line) != line {
			t.Errorf("%s: the line is %q, and then %q", name, line, Line(line))
		}
	}
}

func TestWriterKeepsJSONValues(t *testing.T) {
	var all []rune
	for r := range rune(0x2100) {
		all = append(all, '\\', r)
	}
	var b bytes.Buffer
	var got string
	json.NewEncoder(NewWriter(&b)).Encode(string(all))
	if err := json.Unmarshal(b.Bytes(), &got); err != nil || got != string(all) {
		t.Errorf("the value changed: %v", err)
	}
}

func TestRaw(t *testing.T) {
	var b bytes.Buffer
	if Raw(NewWriter(&b)) != &b || Raw(&b) != &b {
		t.Error("Raw does not return the destination")
	}
}
