package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestWorkflowsRunEveryTest follows the workflows through make and the scripts to their test commands. Every test must
// be in a package that one of them runs whole, with the test's build tag.
func TestWorkflowsRunEveryTest(t *testing.T) {
	t.Chdir("../../..")
	if strings.Contains(read(t, "Makefile"), "$(MAKE)") {
		t.Fatal("the Makefile uses $(MAKE), and make --dry-run would run that line")
	}
	whole := map[testSet]bool{}
	for _, command := range workflowCommands(t) {
		for _, set := range setsRunBy(command) {
			whole[set] = true
		}
	}
	for _, set := range testSets(t) {
		if !whole[set] && !whole[testSet{set.module, set.tag, allPackages}] {
			t.Errorf("no workflow runs the tests in %s with the build tag %q", path.Join(set.module, set.dir), set.tag)
		}
	}
	for _, workflow := range []string{"ci.yml", "nightly.yml"} {
		job := regexp.MustCompile(`(\w+):\n +uses: \./\.github/workflows/` + workflow)
		release := read(t, ".github/workflows/release.yml")
		if m := job.FindStringSubmatch(release); m == nil || !regexp.MustCompile(`needs: \[.*\b`+m[1]+`\b`).MatchString(release) {
			t.Errorf("a release does not depend on %s", workflow)
		}
	}
}

// testSet is the tests with one build tag in a directory of a module.
type testSet struct{ module, tag, dir string }

const allPackages = "..."

// testSets returns the sets of all tests in the repository.
func testSets(t *testing.T) []testSet {
	sets := map[testSet]bool{}
	for file := range strings.FieldsSeq(output(t, "git", "ls-files", "--cached", "--others", "--exclude-standard", "*_test.go")) {
		text, _ := os.ReadFile(file) // empty if the file was deleted
		if strings.Contains(file, "/testdata/") || !testFunc.Match(text) {
			continue
		}
		set := testSet{module: path.Dir(file), dir: path.Dir(file)}
		for !isModule(set.module) {
			set.module = path.Dir(set.module)
		}
		set.dir = strings.TrimPrefix(set.dir, set.module+"/")
		if m := firstTag.FindSubmatch(text); m != nil {
			set.tag = string(m[1])
		}
		sets[set] = true
	}
	return slices.SortedFunc(maps.Keys(sets), func(a, b testSet) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
}

// workflowCommands returns the shell commands that the workflows reach.
func workflowCommands(t *testing.T) (commands []string) {
	matrix := regexp.MustCompile(`target: \[(.*)\]`).FindStringSubmatch(read(t, ".github/workflows/ci.yml"))
	if matrix == nil {
		t.Fatal("ci.yml has no list of targets")
	}
	commands = append(commands, "make "+strings.ReplaceAll(matrix[1], ",", ""))
	if strings.Contains(read(t, ".github/workflows/nightly.yml"), ".ci/release-check --list") {
		for line := range strings.Lines(output(t, ".ci/release-check", "--list")) {
			_, command, _ := strings.Cut(line, " ")
			commands = append(commands, command)
		}
	}
	for i := 0; i < len(commands); i++ { // the list grows
		switch words := strings.Fields(commands[i]); {
		case len(words) > 0 && words[0] == "make":
			commands = append(commands, strings.Split(output(t, "make", append(words[1:], "--dry-run")...), "\n")...)
		case slices.Equal(words, []string{".ci/check/all"}):
			commands = append(commands, strings.Split(read(t, ".ci/check/all"), "\n")...)
		}
	}
	return commands
}

var (
	testCommand = regexp.MustCompile(`(?:\.ci/test/(suite|loopback|machines|kubernetes)|go -C (\S+) test)((?: [^;|]*)?)(?:$|[;|])`)
	testFilter  = regexp.MustCompile(` -(run|skip|marked|packages|race)\b|\$`)
	testTag     = regexp.MustCompile(` -tags? (\w+)`)
)

// setsRunBy returns the sets that a command runs whole.
func setsRunBy(command string) (sets []testSet) {
	m := testCommand.FindStringSubmatch(strings.TrimSpace(command))
	if m == nil || testFilter.MatchString(m[3]) {
		return nil
	}
	script, module, args, tag := m[1], cmp.Or(m[2], "."), m[3], ""
	switch script {
	case "machines":
		tag = "e2e"
	case "kubernetes":
		tag, args = "e2e", "./e2e/kubernetes"
	}
	if given := testTag.FindStringSubmatch(args); given != nil {
		tag = given[1]
	}
	for arg := range strings.FieldsSeq(args) {
		if dir, isPackage := strings.CutPrefix(arg, "./"); isPackage {
			sets = append(sets, testSet{module, tag, dir})
		}
	}
	if sets == nil && script != "" {
		return []testSet{{module, tag, allPackages}}
	}
	return sets
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}
