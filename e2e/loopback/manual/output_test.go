//go:build long

package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// variable matches what differs between runs: times, backup IDs, the network, Redis's patch release, and the node that becomes master.
var variable = regexp.MustCompile(`\b[\d.]+(s| ms)\b|\b\d{8}T\d{6}Z-\w+|\b(127|10)\.\d+\.\d+\.|\b7\.0\.\d+|\bto n\d|serving n\d`)

// TestAddAGroupLong follows the guide to adding a group.
func TestAddAGroupLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "--proxy")
	s.open("guides/groups.md", "Create the group")
	s.run(s.runUntil("redfleet spec show"))
	s.extendSpec()
	errtest.Must(t, s.section.compare(s.runRest()))

	s.open("guides/groups.md", "Connect to the group")
	s.waitForOutput("redfleet url")
	s.runRest()
}

// TestDrainLong compares the output of drain and undrain with the maintenance guide.
func TestDrainLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "")
	for _, title := range []string{"Drain a node", "Undrain a node"} {
		s.open("guides/maintenance.md", title)
		errtest.Must(t, s.section.compare(s.runRest()))
	}
}

// TestChangesLong compares the output of a changed setting, a new user and a switchover with their guides.
func TestChangesLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "")
	s.open("guides/configuration.md", "")
	s.runUntil("$EDITOR")
	s.extendSpec()
	s.substitute("plan fleet.toml", "plan fleet.toml || [ $? = 2 ]") // the exit code for a plan with changes
	errtest.Must(t, s.section.compare(s.runRest()))

	s.open("security/users.md", "Add a user")
	s.extendSpec()
	errtest.Must(t, s.section.compare(s.runRest()))

	s.open("guides/maintenance.md", "Switch over to another node")
	errtest.Must(t, s.section.compare(s.runRest()))
}

// TestBackupAndRestoreLong compares the output of a backup and its restore with their guides.
func TestBackupAndRestoreLong(t *testing.T) {
	t.Parallel()
	s, store := newLab(t, ""), t.TempDir()
	s.run("redfleet cli main SET greeting hello")
	details := regexp.MustCompile(`as of [^,]+|\d+ B\b|\d+:6379`) // the time, the sizes and the replica
	for _, step := range []struct{ page, title string }{
		{"guides/backup.md", "Take a backup"},
		{"guides/restore.md", "Restore into a new group"},
	} {
		s.open(step.page, step.title)
		s.substitute("/mnt/backups", store)
		errtest.Must(t, s.section.compare(strings.ReplaceAll(s.runRest(), store, "/mnt/backups"), details))
	}
}

// TestClusterGuidesLong compares the status of a cluster and a move of slots with their guides.
func TestClusterGuidesLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "--topology cluster")
	s.run("redfleet spec show >fleet.toml")
	s.open("guides/cluster.md", "Create a cluster")
	errtest.Must(t, s.section.compare(s.runRest()))
	s.open("guides/cluster-operations.md", "")
	errtest.Must(t, s.section.compare(s.runRest()))
}

// TestBrokenGroupLong breaks a lab as the page does, and compares each output.
func TestBrokenGroupLong(t *testing.T) {
	t.Parallel()
	const page = "operations/broken-group.md"
	s := newLab(t, "")
	if readSections(t, page)["One node is down"].compare(s.run("redfleet status main")) == nil {
		t.Error("a healthy group matches the output of a degraded one")
	}
	for _, step := range []struct{ title, command string }{
		{"One node is down", "redfleet status"},
		{"Find the failing checks", "redfleet verify"},
		{"The master's node fails too", "redfleet status"},
		{"Bring the nodes back", "redfleet status"},
	} {
		s.open(page, step.title)
		s.waitForOutput(step.command)
	}
}

// newLab returns a shell whose redfleet commands use a new lab.
func newLab(t *testing.T, flags string) *shell {
	s := newCheckout(t, new(fleettest.Nets).Take(t))
	s.run("export PATH=$PWD/bin:$PATH; redfleet lab up " + flags + "; . .lab/env")
	t.Cleanup(func() {
		if !t.Failed() { // after a failure, newCheckout stops the lab
			down := exec.Command(filepath.Join(s.dir, "bin", "redfleet"), "lab", "down", "--dir", filepath.Join(s.dir, ".lab"))
			fleettest.Exec(down).Must(t)
		}
	})
	return s
}

// extendSpec appends the section's TOML to fleet.toml.
func (s *shell) extendSpec() {
	spec := filepath.Join(s.dir, "fleet.toml")
	errtest.Must(s.t, os.WriteFile(spec, []byte(fleettest.ReadFile(s.t, spec)+s.section.blocks("toml")[0]), 0o600))
}

// waitForOutput runs the commands up to the one with this prefix, and repeats that until it prints the section's output.
func (s *shell) waitForOutput(prefix string, ignored ...*regexp.Regexp) {
	s.t.Helper()
	command := s.runUntil(prefix)
	waittest.NoError(s.t, limit, func() error { return s.section.compare(s.run("sleep 1; "+command+" || true"), ignored...) })
}

// compare checks that output has the text of the section's text block, in which "…" stands for omitted text.
func (s section) compare(output string, ignored ...*regexp.Regexp) error {
	normalize := func(text string) string {
		text = strings.Join(strings.Fields(text), " ")
		for _, pattern := range ignored {
			text = pattern.ReplaceAllString(text, "*")
		}
		return variable.ReplaceAllString(text, "*")
	}
	rest := normalize(output)
	for part := range strings.SplitSeq(s.blocks("text")[0], "…") {
		var found bool
		if _, rest, found = strings.Cut(rest, normalize(part)); !found {
			return fmt.Errorf("the page shows:\n%s\nbut the output is:\n%s", part, output)
		}
	}
	return nil
}
