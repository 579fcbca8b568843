package agent

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// logExcerpt is an instance's last log output from start attempt number try.
type logExcerpt struct {
	attempt int
	text    string
}

// addLogExcerpts appends the engine's last warnings to the reason of each crash-looping instance,
// because only its log shows the cause.
func (a *agent) addLogExcerpts(ctx context.Context, facts converge.Facts, out converge.Outcome) {
	for _, g := range a.goal.Instances {
		if out.Rules[g.ID] != converge.RuleEndsAtStart {
			continue
		}
		last, try := &a.instances.of(g.ID).lastOutput, facts.Instances[g.ID].Memory.Tries.N
		if last.attempt != try {
			*last = logExcerpt{try, exitCause(a.logTail(ctx, g), a.secrets.Of(g).Shown.Reveal())}
		}
		if last.text != "" {
			out.Reasons[g.ID] += "; last log output: " + last.text
		}
	}
}

// logTail returns the tail of an instance's log, or nil if unavailable.
func (a *agent) logTail(ctx context.Context, g fleet.InstanceGoal) []byte {
	const maxBytes = 8 << 10
	log := a.readLog(ctx, g, 0)
	return log[max(0, len(log)-maxBytes):]
}

// warning matches an engine warning, such as "4711:M 01 Jan 2026 00:00:00.000 # Can't handle RDB
// format version 12".
var warning = regexp.MustCompile(`(?m)^\d+:[A-Z] .*? # (.+)$`)

// routineWarning matches routine startup warnings.
var routineWarning = regexp.MustCompile(`^(WARNING|Server initialized|Configuration loaded|oO0|\w+ version=)`)

// unknownDirective matches the warning in which Redis 8 quotes a directive that it does not know, with its value.
var unknownDirective = regexp.MustCompile(`^(>>> '\S+) .*`)

// exitCause returns the directive that the engine rejected, or else the last three warnings in log.
// It omits lines that could contain a setting's value (promise secrets-stay-secret).
func exitCause(log []byte, password string) string {
	directive, complaint, after := engine.LastRefusal(string(log))
	if directive != "" && !warning.MatchString(after) && (password == "" || !strings.Contains(complaint, password)) {
		return fmt.Sprintf("it rejects %s in its configuration: %s", directive, complaint)
	}
	found := warnings(log, password)
	return strings.Join(found[max(0, len(found)-maxWarnings):], "; ")
}

// maxWarnings is how many of an engine's warnings a reason quotes.
const maxWarnings = 3

// warnings returns the warnings in a log, shortened, and without those that contain the password.
func warnings(log []byte, password string) (found []string) {
	for line := range bytes.Lines(log) {
		m := warning.FindSubmatch(bytes.TrimSpace(line))
		if m == nil || routineWarning.Match(m[1]) || password != "" && bytes.Contains(m[1], []byte(password)) {
			continue
		}
		text := unknownDirective.ReplaceAllString(strings.TrimRight(string(m[1]), "."), "$1 …'")
		found = append(found, strings.ToValidUTF8(text[:min(len(text), 200)], "?"))
	}
	return found
}
