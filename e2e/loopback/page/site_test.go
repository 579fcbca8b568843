//go:build long

package page

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/verdict"
)

// TestMain puts redfleet first in PATH.
func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "redfleet-page-")
	if err == nil {
		err = prebuilt.Install(dir + "/redfleet")
	}
	if err == nil {
		err = os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	}
	code := 1
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintf(os.Stderr, "building redfleet: %v\n", err)
	}
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

// site is a lab with its web UI open in a browser.
type site struct {
	t   *testing.T
	dir string
	env []string
	url string
	*pagetest.Page
}

// newSite starts a lab. Its network is derived from place and the PID, to separate concurrent tests
// and processes.
func newSite(t *testing.T, place int, flags ...string) *site {
	t.Helper()
	s := &site{t: t, dir: filepath.Join(t.TempDir(), "lab")}
	t.Cleanup(func() { s.run("lab", "down", "--dir", s.dir) })
	network := fmt.Sprintf("127.%d.%d", 171+place, os.Getpid()%250)
	s.url = document[struct{ Page string }](s, append([]string{"lab", "up", "--dir", s.dir, "--net", network}, flags...)...).Page
	for line := range strings.Lines(s.read("env")) {
		if variable, found := strings.CutPrefix(strings.TrimSpace(line), "export "); found {
			s.env = append(s.env, strings.ReplaceAll(variable, "'", ""))
		}
	}
	s.Page = pagetest.Open(t, s.url)
	return s
}

func (s *site) run(args ...string) []byte {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.t.Context()), 2*time.Minute)
	defer cancel()
	var errs bytes.Buffer
	cmd := exec.CommandContext(ctx, "redfleet", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), s.env...), &errs
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("redfleet %s: %v\n%s%s", strings.Join(args, " "), err, out, &errs)
	}
	return out
}

func document[T any](s *site, args ...string) (doc T) {
	s.t.Helper()
	if out := s.run(append(args, "-o", "json")...); json.Unmarshal(out, &doc) != nil {
		s.t.Fatalf("redfleet %v wrote: %s", args, out)
	}
	return doc
}

func (s *site) read(file string) string {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, file))
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

// add appends text to a lab file and returns its path.
func (s *site) add(file, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, file)
	if err := os.WriteFile(path, []byte(s.read(file)+"\n"+text+"\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *site) group(name string) fleet.Assessment {
	s.t.Helper()
	return document[verdict.Status](s, "status", name).Groups[0]
}

func (s *site) master(group string) string {
	s.t.Helper()
	if m := s.group(group).Master; m != nil {
		return m.Node
	}
	return ""
}

func (s *site) node(name string) verdict.Node {
	s.t.Helper()
	all := document[verdict.Nodes](s, "nodes").Nodes
	return all[slices.IndexFunc(all, func(n verdict.Node) bool { return n.Name == name })]
}

// operations returns the operations of a kind, newest first.
func (s *site) operations(kind fleet.RequestKind) []operation.Entry {
	s.t.Helper()
	all := slices.DeleteFunc(document[operation.List](s, "operations", "--all").Operations, func(e operation.Entry) bool { return e.Kind != kind })
	slices.Reverse(all)
	return all
}

// until polls so and returns the start time of the first successful poll.
func (s *site) until(what string, so func() bool) time.Time {
	s.t.Helper()
	// After a split vote, sentinels retry only after two minutes.
	for end := time.Now().Add(150 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if began := time.Now(); so() {
			return began
		}
	}
	s.t.Fatalf("not in time: %s\n%s", what, s.run("status"))
	return time.Time{}
}

// follows calls cause and checks that the UI shows the result within a second of the CLI.
func (s *site) follows(what, shows string, cause func(), so func() bool) {
	s.t.Helper()
	if pagetest.Eval[bool](s.Page, shows) {
		s.t.Fatalf("%s: the page shows it beforehand", what)
	}
	shown := s.Expect(shows)
	cause()
	s.compare(what, shown, so)
}

func (s *site) compare(what string, shown func() time.Time, so func() bool) {
	s.t.Helper()
	found := s.until(what, so)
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

// holds checks that a JavaScript condition is true now.
func holds(t *testing.T, p *pagetest.Page, what, condition string) {
	t.Helper()
	if !pagetest.Eval[bool](p, condition) {
		t.Errorf("not so: %s (%s); the page shows:\n%s", what, condition, p.Text("body"))
	}
}

// fitsAPhone checks that no view is wider than a phone's screen.
func fitsAPhone(t *testing.T, p *pagetest.Page, views ...string) {
	t.Helper()
	p.Screen(375, 740, "dark")
	for _, view := range views {
		visit(p, view)
		holds(t, p, view+" fits a phone", "document.documentElement.scrollWidth <= 375 && innerWidth === 375")
	}
	p.Screen(1280, 800, "light")
}

// visit opens a view and waits for its data to load.
func visit(p *pagetest.Page, view string) {
	p.Go(view)
	p.Await("!" + pagetest.Says(".empty", "Loading"))
}
