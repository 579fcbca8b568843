//go:build long

package page

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestAbortOfARestartLong aborts one restart behind a drain and one after its first server, with real Consul ACLs.
func TestAbortOfARestartLong(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	s := newSite(t, "--consul", acl.Addr, "--token-file", acl.RootFile(t))
	ofGroup := createToken(t, acl, policy.OfGroup(lab.Fleet, lab.Group, lab.Fleet+"-"+lab.Group, rbac.Operator))
	ofFleet := createToken(t, acl, policy.OfFleet(lab.Fleet, rbac.Operator))
	history, replicas := s.Run("spec", "history"), s.group("main").Replicas
	drained, other := replicas[0].Node, replicas[1].Node
	restarts := func() int { return strings.Count(s.Run("events", "main"), "is restarting as planned") }
	s.Run("drain", drained)

	s.SignIn(ofGroup)
	s.Go("#/group/main")
	s.checkDialog(pagetest.Button("restart"), drained+" is drained, so the restart")
	s.Answer("yes")
	s.Await(pagetest.HasText(`[data-state="queued"]`, drained+" is drained"))
	s.Close()
	id := s.operations(fleet.OperationRollout)[0].ID
	row := fmt.Sprintf("[data-operation=%q]", id)
	checkCondition(t, s.Page, "it has its ID and is not running", pagetest.HasText(row, id)+"&&!"+pagetest.HasText(row, "running"))

	s.SignIn(ofFleet)
	s.Go("#/node/" + drained)
	s.checkDialog(pagetest.Button("undrain"), "rolling restart of main continues after the undrain")
	s.Close()
	s.Go("#/node/" + other)
	s.checkDialog(pagetest.Button("drain"), "rolling restart of main will wait until you undrain "+other)
	s.Answer("yes")
	s.Await(pagetest.HasText("dialog .note", "not safe to shut down"))
	checkCondition(t, s.Page, "the refusal names no flag", "!"+pagetest.HasText("dialog .note", "--"))
	s.Close()

	s.SignIn(ofGroup)
	s.Go("#/operations")
	s.press(row+" "+pagetest.Button("operations abort"), "Aborted")
	s.Await(pagetest.HasText(row+`[data-state="aborted"]`, id))
	s.Run("undrain", drained)
	s.Run("verify", "main", "--wait")
	if n := restarts(); n != 0 {
		t.Errorf("%d servers were restarted", n)
	}

	confirmed := s.restartAtThePrompt()
	s.Await(pagetest.Has(`[data-phase="soak"][data-state="running"]`))
	if at := s.operations(fleet.OperationRollout)[0].At; at.Before(confirmed) {
		t.Errorf("it was requested at %s, but confirmed at %s", at, confirmed)
	}
	s.press(pagetest.Button("operations pause"), "Paused")
	s.Await(pagetest.Has(`[data-state="paused"]`))
	checkPhoneWidth(t, s.Page, "#/operations")
	s.press(pagetest.Button("operations abort"), "Aborted")
	s.Run("verify", "main", "--wait")
	if n, now := restarts(), s.Run("spec", "history"); n != 1 || now != history {
		t.Errorf("%d servers were restarted, and the spec's history is:\n%s", n, now)
	}
	s.checkNoOutage()

	s.Run("restart", "main", "--yes", "--soak", "1h")
	s.Run("operations", "pause")
	s.Run("apply", s.AppendFile("spec.toml", "[group.config]\nio-threads = 2"), "--yes")
	rollout := s.operations(fleet.OperationRollout)[0].ID
	s.SignIn(ofFleet)
	s.Go("#/operations")
	s.Await(pagetest.Has(fmt.Sprintf("[data-operation=%q] ", rollout) + pagetest.Disabled("operations abort", "role operator")))
	s.Fails("needs the role admin", "operations", "abort", rollout, "--token-file", s.WriteFile("operator.token", ofFleet))
	s.checkFlagsAreDropped()
}

// checkDialog clicks a button, and checks the confirmation.
func (s *site) checkDialog(button, words string) {
	s.t.Helper()
	if text := s.OpenDialog(button); !strings.Contains(text, words) {
		s.t.Errorf("%s: want %q in:\n%s", button, words, text)
	}
}

// restartAtThePrompt starts a restart as an admin, and returns the time of the confirmation.
func (s *site) restartAtThePrompt() (confirmed time.Time) {
	cmd := s.Command(s.t.Context(), "restart", "main", "--soak", "1h")
	answer, err := cmd.StdinPipe()
	errtest.Must(s.t, err)
	prompt, err := cmd.StderrPipe()
	errtest.Must(s.t, err)
	errtest.Must(s.t, cmd.Start())
	_, err = bufio.NewReader(prompt).ReadString('?')
	errtest.Must(s.t, err)
	confirmed = time.Now()
	_, err = io.WriteString(answer, "y\n")
	errtest.Must(s.t, errors.Join(err, cmd.Wait()))
	return confirmed
}

func (s *site) checkFlagsAreDropped() {
	for message, want := range map[string]string{
		"fix these problems, or override each with --force NAME":       "Fix these problems.",
		"it is not healthy (--force CHECK ignores a check)":            "It is not healthy.",
		"it did not become healthy within --timeout: n1 is down":       "It did not become healthy in time: n1 is down.",
		"--force cannot override quorum; see: redfleet status a--b":    "See: redfleet status a--b.",
		"use --skip GROUP to accept this for a group":                  "",
		"run redfleet cluster scale main --replicas 1; then try again": "Run redfleet cluster scale main --replicas 1; then try again.",
	} {
		if got := pagetest.Eval[string](s.Page, "import('./js/words.js').then((m) => m.sentence("+pagetest.Quote(message)+"))"); got != want {
			s.t.Errorf("%q is shown as %q, want %q", message, got, want)
		}
	}
	s.Go("#/replay/main/no-such-event")
	s.Await(pagetest.Has(".note.bad"))
	checkCondition(s.t, s.Page, "an error does not refer to the API", "!"+pagetest.HasText("main", "/v1/"))
}
