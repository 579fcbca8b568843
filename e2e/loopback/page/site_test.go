//go:build long

package page

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// site is a lab with its web UI open in a browser.
type site struct {
	*fleettest.CLI
	t   *testing.T
	url string
	*pagetest.Page
}

// newSite starts a lab, and opens its web UI. Without ACLs, the URL has the proof of the fleet key.
func newSite(t *testing.T, flags ...string) *site {
	t.Helper()
	cli, url := fleettest.StartLab(t, new(fleettest.Nets).Take(t), flags...)
	first := url
	if !slices.Contains(flags, "--token-file") {
		first += "#proof=" + cli.Run("key", "proof")
	}
	return &site{CLI: cli, t: t, url: url, Page: pagetest.Open(t, first)}
}

func document[T any](s *site, args ...string) (doc T) {
	s.t.Helper()
	s.JSON(&doc, args...)
	return doc
}

func (s *site) group(name string) fleet.Assessment {
	s.t.Helper()
	return document[fleetstatus.Status](s, "status", name).Groups[0]
}

func (s *site) master(group string) string {
	s.t.Helper()
	if m := s.group(group).Master; m != nil {
		return m.Node
	}
	return ""
}

func (s *site) node(name string) fleetstatus.Node {
	s.t.Helper()
	all := document[fleetstatus.Nodes](s, "nodes").Nodes
	return all[slices.IndexFunc(all, func(n fleetstatus.Node) bool { return n.Name == name })]
}

// operations returns the operations of a kind, newest first.
func (s *site) operations(kind fleet.OperationKind) []operation.Entry {
	s.t.Helper()
	all := slices.DeleteFunc(document[operation.List](s, "operations", "--all").Operations, func(e operation.Entry) bool { return e.Kind != kind })
	slices.Reverse(all)
	return all
}

// until polls so and returns the start time of the first successful poll.
func (s *site) until(what string, cond func() bool) (began time.Time) {
	s.t.Helper()
	// After a split vote, sentinels retry only after two minutes.
	waittest.For(s.t, 150*time.Second, what, func() bool { began = time.Now(); return cond() })
	return began
}

// checkUpdate calls cause and checks that the UI shows the result within a second of the CLI.
func (s *site) checkUpdate(what, shows string, cause func(), cond func() bool) {
	s.t.Helper()
	if pagetest.Eval[bool](s.Page, shows) {
		s.t.Fatalf("%s: the page shows it beforehand", what)
	}
	shown := s.Expect(shows)
	cause()
	s.compare(what, shown, cond)
}

func (s *site) compare(what string, shown func() time.Time, cond func() bool) {
	s.t.Helper()
	found := s.until(what, cond)
	delay := max(0, shown().Sub(found))
	s.t.Logf("page followed=%s delay_ms=%d", what, delay.Milliseconds())
	if delay > time.Second {
		s.t.Errorf("the page showed %s %s after the command line", what, delay)
	}
}

// press clicks a button, confirms, and expects success with words in the output.
func (s *site) press(button, words string) {
	s.t.Helper()
	if exit, text := s.Press(button); exit != 0 || !strings.Contains(text, words) {
		s.t.Fatalf("%s: exit code %d, want 0 and %q in:\n%s", button, exit, words, text)
	}
}

// checkCondition checks that a JavaScript condition is true now.
func checkCondition(t *testing.T, p *pagetest.Page, what, condition string) {
	t.Helper()
	if !pagetest.Eval[bool](p, condition) {
		t.Errorf("not so: %s (%s); the page shows:\n%s", what, condition, p.Text("body"))
	}
}

// checkPhoneWidth checks that no view is wider than a phone's screen.
func checkPhoneWidth(t *testing.T, p *pagetest.Page, views ...string) {
	t.Helper()
	p.Screen(375, 740, "dark")
	for _, view := range views {
		visit(p, view)
		checkCondition(t, p, view+" fits a phone", "document.documentElement.scrollWidth <= 375 && innerWidth === 375")
		saveForReview(t, p, view, 375, 740, "dark")
	}
	p.Screen(1280, 800, "light")
}

// visit opens a view and waits for its data to load.
func visit(p *pagetest.Page, view string) {
	p.Go(view)
	p.Await("!" + pagetest.HasText(".empty", "Loading"))
}
