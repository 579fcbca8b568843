package bugs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestEachBugCanBePlanted checks that each edit matches the source exactly once.
func TestEachBugCanBePlanted(t *testing.T) {
	if n := len(All()); n < 10 {
		t.Errorf("there are %d bugs, want 10 at least", n)
	}
	for _, b := range All() {
		if _, err := Overlay("../../..", t.TempDir(), []Bug{b}); err != nil {
			t.Error(err)
		}
	}
}

func TestOnlyTheNamedBugIsActive(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module planted\n", "main.go": `package main

const limit = 5

func sum(a, b int) (n int) { n = a + b; return }

func main() { println(sum(limit, 3)) }
`} {
		errtest.Must(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	overlay, err := Overlay(root, t.TempDir(), []Bug{
		{Name: "minus", Edits: []Edit{{"main.go", "a + b", "a - b"}}},
		{Name: "times, twice", Edits: []Edit{{"main.go", "a + b", "a * b"}, {"main.go", "limit, 3", "limit, 4"}}},
	})
	errtest.Must(t, err)
	program := filepath.Join(root, "planted")
	if out, err := exec.Command("go", "-C", root, "build", "-overlay", overlay, "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for bug, want := range map[string]string{"": "8\n", "minus": "2\n", "times, twice": "20\n"} {
		t.Setenv(Variable, bug)
		if out, err := exec.Command(program).CombinedOutput(); err != nil || string(out) != want {
			t.Errorf("with the bug %q, it prints %q (%v), want %q", bug, out, err, want)
		}
	}

	_, err = Overlay(root, t.TempDir(), []Bug{{Name: "constant", Edits: []Edit{{"main.go", "limit = 5", "limit = 6"}}}})
	if err == nil || !strings.Contains(err.Error(), "outside the body of a function") {
		t.Errorf("an edit of a constant gives %v", err)
	}
}
