package agent

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/engine"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/safefile"
	"github.com/redfleet/redfleet/systemd"
)

// said is what an instance said last, before the end of its start number try.
type said struct {
	try  int
	text string
}

// addLastWords puts what the engine said to the reason of each instance that ends at
// each start: the cause is known to nobody else.
func (a *agent) addLastWords(ctx context.Context, facts converge.Facts, out converge.Outcome) {
	for _, g := range a.goal.Instances {
		if out.Rules[g.ID] != converge.RuleEndsAtStart {
			continue
		}
		last, try := a.said[g.ID], facts.Instances[g.ID].Memory.Tries.N
		if last.try != try {
			last = said{try, lastWords(a.output(ctx, g), a.passwords[g.GroupID].Shown.Reveal())}
			a.said[g.ID] = last
		}
		if last.text != "" {
			out.Reasons[g.ID] += "; its last words: " + last.text
		}
	}
}

// output is the end of what an instance wrote; nil where that cannot be had.
func (a *agent) output(ctx context.Context, g fleet.InstanceGoal) []byte {
	const most = 8 << 10
	path := a.applier.LogFile(g)
	if path == "" {
		return systemd.Output(ctx, g.ID)
	}
	f, err := safefile.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > most {
		_, _ = f.Seek(-most, io.SeekEnd) // else the log's beginning says nothing new
	}
	b, _ := io.ReadAll(io.LimitReader(f, most))
	return b
}

// warning is a line of the engine's log that matters, as in
// "4711:M 01 Jan 2026 00:00:00.000 # Can't handle RDB format version 12".
var warning = regexp.MustCompile(`(?m)^\d+:[A-Z] .*? # (.+)$`)

// chatter are warnings that each start begins with.
var chatter = regexp.MustCompile(`^(WARNING|Server initialized|Configuration loaded|oO0|\w+ version=)`)

// lastWords are the last three warnings in a log, or the directive that the engine refuses. A line
// that could hold a setting's value is left out (promise secrets-stay-secret).
func lastWords(log []byte, password string) string {
	directive, complaint, after := engine.LastRefusal(string(log))
	if directive != "" && !warning.MatchString(after) && (password == "" || !strings.Contains(complaint, password)) {
		return fmt.Sprintf("it refuses %s in its configuration: %s", directive, complaint)
	}
	found := warnings(log, password)
	return strings.Join(found[max(0, len(found)-mostWarnings):], "; ")
}

// mostWarnings is how many of an engine's warnings a reason quotes.
const mostWarnings = 3

// warnings returns the warnings in a log, shortened, and without those that contain the password.
func warnings(log []byte, password string) (found []string) {
	for line := range bytes.Lines(log) {
		m := warning.FindSubmatch(bytes.TrimSpace(line))
		if m == nil || chatter.Match(m[1]) || password != "" && bytes.Contains(m[1], []byte(password)) {
			continue
		}
		text := strings.TrimRight(string(m[1]), ".")
		found = append(found, strings.ToValidUTF8(text[:min(len(text), 200)], "?"))
	}
	return found
}
