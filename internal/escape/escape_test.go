package escape

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"strconv"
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

// TestShell gives the printed words to a real shell.
func TestShell(t *testing.T) {
	if got := Shell("shop/fleet.key", "--context=a", "root@10.0.0.1:"); got != "shop/fleet.key --context=a root@10.0.0.1:" {
		t.Errorf("plain words became %s", got)
	}
	words := []string{"", "my fleets/shop", "it's", `"$HOME"`, "`id`", "a;b&c|d", "*", "{a,b}", "~", "#", "!", `a\b`, "é",
		"[::1]:6379", "a\n", "a\tb", "\x1b1'\\", "\xff0", "\u202e"}
	out, err := exec.Command("bash", "-c", written(`printf '%s\0' `+Shell(words...))).Output()
	if want := strings.Join(words, "\x00") + "\x00"; err != nil || string(out) != want {
		t.Errorf("bash read %q, want %q: %v", out, want, err)
	}
}

func TestKeyName(t *testing.T) {
	for _, name := range []string{"", "cart:1", "é\x1b\n", `"quoted"`, `a\xff`} {
		if got := KeyName(name); got != name {
			t.Errorf("%q became %q", name, got)
		}
	}
	for _, name := range []string{"\xff", "user:\xc3\"\\", `"\xff"`} {
		if got, err := strconv.Unquote(KeyName(name)); err != nil || got != name {
			t.Errorf("%q came back as %q: %v", name, got, err)
		}
	}
}
