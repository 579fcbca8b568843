package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// guards is a package with one guard of each kind.
const guards = `package guard

// Starts: never without a majority, and never empty.
func Starts(votes, total int, empty bool) string {
	if empty {
		return "held: empty"
	}
	if 2*votes <= total {
		return "held: no majority"
	}
	return "starts"
}

// State has two cases that exclude each other.
func State(n int) string {
	switch {
	case n < 0:
		return "below"
	case n > 0:
		return "above"
	}
	return "zero"
}
`

const header = `package guard

import "testing"

func want(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestState(t *testing.T) {
	want(t, State(-1), "below")
	want(t, State(0), "zero")
	want(t, State(1), "above")
}
`

const (
	// weak covers every line but no boundary value.
	weak = header + `
func TestStarts(t *testing.T) {
	want(t, Starts(1, 3, false), "held: no majority")
	want(t, Starts(2, 3, false), "starts")
	want(t, Starts(2, 3, true), "held: empty")
}
`
	strong = weak + `
func TestHalfIsNoMajority(t *testing.T) { want(t, Starts(1, 2, false), "held: no majority") }

func TestEmptyComesFirst(t *testing.T) { want(t, Starts(0, 3, true), "held: empty") }
`
	bad = header + `
func TestStarts(t *testing.T) { want(t, Starts(0, 0, true), "starts") }
`
	// late reaches a bound only after its first run, as a test with random inputs may.
	late = `package guard

import (
	"os"
	"testing"
)

func TestLate(t *testing.T) {
	if os.Mkdir("ran", 0o700) != nil && Starts(1, 2, false) == "starts" {
		t.Fail()
	}
}
`
	// endless hangs if the guard is broken.
	endless = weak + `
func TestEnds(t *testing.T) {
	for Starts(1, 2, false) == "starts" {
	}
}
`
)

const (
	excluded = "guard/guard.go: State: order swapped: switch { case n < 0: case n > 0: }"
	moved0   = "guard/guard.go: Starts: bound moved: 2*votes <= total"
	order    = "guard/guard.go: Starts: order swapped: empty && 2*votes <= total"
	reason   = "\tThe two exclude each other.\n"
)

// module writes a module with the guard package and returns its directory.
func module(t *testing.T, test, equivalent string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module example.test/m\n\ngo 1.24\n", "guard/guard.go": guards, "guard/guard_test.go": test,
		".ci/tools/mutants/equivalent.txt": "# none but these\n" + equivalent,
	} {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestPlantedWeakTests checks that the tool reports the mutants that a weak test misses and accepts
// a strong test. A mutant listed as equivalent must exist and have a reason.
func TestPlantedWeakTests(t *testing.T) {
	for _, c := range []struct {
		name, test, equivalent string
		o                      options
		prints                 []string
		err                    string
	}{
		{"a weak test", weak, excluded + reason, options{}, []string{"missed: " + moved0 + " (line 8)\n", "missed: " + order + " (line 5)\n", "missed=2\n"}, errMissed.Error()},
		{"a strong test", strong, excluded + reason, options{}, []string{"equivalent=1 missed=0\n"}, ""},
		{"a strong test, and nothing is listed", strong, "", options{}, []string{"missed: " + excluded + " (line 17)\n", "equivalent=0 missed=1\n"}, errMissed.Error()},
		{"a timeout is no catch", endless, excluded + reason, options{only: "Starts: bound"}, []string{"timed out: " + moved0, "total=1 caught=0"}, errMissed.Error()},
		{"a test that reached nothing at first", late, "", options{only: "Starts: bound"}, []string{"total=1 caught=1"}, ""},
		{"only some", weak, excluded + reason, options{only: "State"}, []string{"equivalent=1 missed=0\n"}, ""},
		{"a listed one that is gone", strong, "guard/guard.go: Gone: condition negated: x" + reason, options{}, nil, "does not exist: guard/guard.go: Gone"},
		{"a listed one without a reason", strong, excluded + "\n", options{}, nil, "a mutant without a reason"},
		{"a test that always fails catches nothing", bad, "", options{}, nil, "without any mutant TestStarts fails"},
		{"one depth alone reports and does not fail", weak, excluded + reason, options{depth: "unit"}, []string{"missed=2\n"}, ""},
		{"a depth that nothing has", weak, excluded + reason, options{depth: "deep"}, nil, `no tests have depth "deep"`},
		{"an invalid share", weak, excluded + reason, options{share: "4/3"}, nil, `invalid share "4/3"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.o.share == "" {
				c.o.share = "1/1"
			}
			var out strings.Builder
			err := runTargets(t.Context(), &out, c.o, module(t, c.test, c.equivalent), []target{{dir: "guard", depths: []depth{unit("guard")}}})
			text := ""
			if err != nil {
				text = err.Error()
			}
			if (c.err == "") != (err == nil) || !strings.Contains(text, c.err) {
				t.Errorf("error %q, want one with %q\n%s", text, c.err, &out)
			}
			for _, want := range c.prints {
				if !strings.Contains(out.String(), want) {
					t.Errorf("the output lacks %q:\n%s", want, &out)
				}
			}
		})
	}
}

// TestSharesPartitionTheMutants checks that each mutant is in exactly one share.
func TestSharesPartitionTheMutants(t *testing.T) {
	root := module(t, strong, excluded+reason)
	names := func(share string) (out []string) {
		var b strings.Builder
		targets := []target{{dir: "guard", depths: []depth{unit("guard")}}}
		if err := runTargets(t.Context(), &b, options{share: share, list: true}, root, targets); err != nil {
			t.Fatal(err)
		}
		return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
	}
	seen := map[string]int{}
	for _, share := range []string{"1/3", "2/3", "3/3"} {
		for _, name := range names(share) {
			seen[name]++
		}
	}
	for _, name := range names("1/1") {
		if seen[name] != 1 {
			t.Errorf("%s is in %d parts", name, seen[name])
		}
	}
}

// TestAmong checks that -among matches full names and rejects unknown ones.
func TestAmong(t *testing.T) {
	root, file := module(t, strong, excluded+reason), filepath.Join(t.TempDir(), "names")
	for text, want := range map[string]string{
		moved0 + "\r\n\n": moved0 + "\n",
		"":                "",
		"guard/guard.go":  file + " names a mutant that does not exist: guard/guard.go",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		if err := runTargets(t.Context(), &got, options{share: "1/1", among: file, list: true}, root, []target{{dir: "guard", depths: []depth{unit("guard")}}}); err != nil {
			got.WriteString(err.Error())
		}
		if got.String() != want {
			t.Errorf("%q: %q, want %q", text, &got, want)
		}
	}
}

// TestReachingTestsRunFirst checks that a slow test that reaches a bound runs before a quick one that only
// evaluates the comparison.
func TestReachingTestsRunFirst(t *testing.T) {
	root := module(t, `package guard

import (
	"os"
	"testing"
	"time"
)

func TestQuick(t *testing.T) {
	if Starts(2, 3, false); os.Getenv("MUTANT") != "" {
		t.Fail()
	}
}

func TestSlow(t *testing.T) {
	if time.Sleep(200 * time.Millisecond); Starts(1, 2, false) == "starts" {
		t.Fail()
	}
}
`, "")
	o := options{share: "1/1", only: "Starts: bound", report: filepath.Join(root, "report")}
	if err := runTargets(t.Context(), io.Discard, o, root, []target{{dir: "guard", depths: []depth{unit("guard")}}}); err != nil {
		t.Fatal(err)
	}
	want := "caught\tunit\tguard TestSlow\t" + moved0 + "\n"
	if got, err := os.ReadFile(o.report); string(got) != want {
		t.Errorf("the report is %q (%v), want %q", got, err, want)
	}
}
