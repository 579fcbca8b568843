// Package logs finds in an instance's log what no query reveals: why it exits, that its files are damaged, and that its
// full syncs keep failing.
package logs

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/instance"
	"github.com/redfleet/redfleet/agent/secrets"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// Reader inspects the logs. Only the agent's main loop may use it.
type Reader struct {
	Node string
	// Read returns the end of an instance's log, or nil. A file is read extra bytes further back than usual.
	Read         func(ctx context.Context, g fleet.InstanceGoal, extra int64) []byte
	Secrets      *secrets.Cache
	UpdateMemory instance.UpdateMemory
	Now          func() time.Time
	Report       func(fleet.Event)

	instances instance.Map[logState]
}

type logState struct {
	lastOutput logExcerpt
	// logReadAt is when the log was last checked for damaged data files.
	logReadAt time.Time
	// lastPID is the last observed process of a server in a synchronous group.
	lastPID int
}

// logExcerpt is an instance's last log output from start attempt number try.
type logExcerpt struct {
	attempt int
	text    string
}

// AddExcerpts appends the engine's last warnings to the reason of each crash-looping instance,
// because only its log shows the cause.
func (r *Reader) AddExcerpts(ctx context.Context, goal *fleet.Goal, facts converge.Facts, out converge.Outcome) {
	for _, g := range goal.Instances {
		if out.Rules[g.ID] != converge.RuleEndsAtStart {
			continue
		}
		last, try := &r.instances.Of(g.ID).lastOutput, facts.Instances[g.ID].Memory.Tries.N
		if last.attempt != try {
			*last = logExcerpt{try, exitCause(r.logTail(ctx, g), r.Secrets.Of(g).Shown.Reveal())}
		}
		if last.text != "" {
			out.Reasons[g.ID] += "; last log output: " + last.text
		}
	}
}

// logTail returns the tail of an instance's log, or nil if unavailable.
func (r *Reader) logTail(ctx context.Context, g fleet.InstanceGoal) []byte {
	const maxBytes = 8 << 10
	log := r.Read(ctx, g, 0)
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
