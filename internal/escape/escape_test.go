package escape

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

// TestShell gives the printed words to a real shell.
func TestShell(t *testing.T) {
	if got := Shell("shop/fleet.key", "--context=a", "root@10.0.0.1:"); got != "shop/fleet.key --context=a root@10.0.0.1:" {
		t.Errorf("plain words became %s", got)
	}
	words := []string{"", "my fleets/shop", "it's", `"$HOME"`, "`id`", "a;b&c|d", "*", "{a,b}", "~", "#", "!", `a\b`, "é",
		"[::1]:6379", "a\n", "a\tb", "\x1b1'\\", "\xff0", "\u202e"}
	if quoted := Shell(words...); strings.ContainsFunc(quoted, IsControl) || !utf8.ValidString(quoted) {
		t.Errorf("%q would change when it is printed", quoted)
	}
	out, err := exec.Command("bash", "-c", `printf '%s\0' `+Shell(words...)).Output()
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
