package kernel

import (
	"strings"
	"testing"
)

// TestSettings checks that each setting can be extracted together with its comment.
func TestSettings(t *testing.T) {
	for name, want := range map[string]string{Overcommit: "1", Somaxconn: "4096", "vm.swappiness": ""} {
		lines, found := Lines(name)
		if got := Value(name); got != want || found != (want != "") {
			t.Errorf("%s is %q, found %v; want %q", name, got, found, want)
		}
		if found && (!strings.HasPrefix(lines, "# ") || !strings.HasSuffix(lines, "\n"+name+" = "+want+"\n")) {
			t.Errorf("the lines of %s are %q", name, lines)
		}
	}
	if got := SysctlPathOf(Somaxconn); got != "/proc/sys/net/core/somaxconn" {
		t.Errorf("%s is %s", Somaxconn, got)
	}
}

// TestEachLineHasAName checks that every setting in the file has a constant.
func TestEachLineHasAName(t *testing.T) {
	for line := range strings.Lines(sysctlText) {
		name, _, set := strings.Cut(strings.TrimSpace(line), " =")
		if set && !strings.HasPrefix(line, "#") && name != Overcommit && name != Somaxconn {
			t.Errorf("%q is not known", line)
		}
	}
	if !strings.Contains(Tmpfiles(), "\nw "+HugepagesPath+" - - - - madvise\n") {
		t.Errorf("huge pages are not set: %q", Tmpfiles())
	}
}
