package replay

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// EventOf returns a readable event for a node's marks. Its kind is EventSentinel if any came from a
// sentinel.
func EventOf(group, node string, marks []fleet.TraceEvent) fleet.Event {
	e := fleet.Event{Group: group, Kind: fleet.EventTrace, What: "observed on " + node, Marks: marks}
	var words, said []string
	for _, m := range marks {
		if m.BySentinel() && !slices.Contains(words, m.Word) {
			words = append(words, m.Word)
		}
	}
	for _, m := range marks {
		if text := describe(m); (m.BySentinel() || len(words) == 0 || m.Word == fleet.MarkDropped) && !slices.Contains(said, text) {
			said = append(said, text)
		}
	}
	if e.Why = strings.Join(said, "; "); len(words) > 0 {
		e.Kind, e.What = fleet.EventSentinel, "the sentinel on "+node+" reports "+strings.Join(words, " ")
	}
	return e
}

// describe describes a mark. Sentinel marks omit the subject.
func describe(m fleet.TraceEvent) string {
	if m.BySentinel() {
		return sentinelTemplate(m)
	}
	switch m.Word {
	case fleet.MarkEnded:
		return "the server on " + m.Of + " exited" + aside(m.Text)
	case fleet.MarkPromoted:
		if m.Epoch > 0 {
			return fmt.Sprintf("%s is master in epoch %d", m.Of, m.Epoch)
		}
		return m.Of + " is master"
	case fleet.MarkAsked:
		if m.Shard > 0 {
			return "the agent asks " + m.To + " to take over"
		}
		return "the agent asks sentinel " + m.To + " for a failover"
	case fleet.MarkPlanned:
		return "switchover requested: " + m.Text
	case fleet.MarkHeld:
		return "writes to " + m.Of + " are paused for " + formatDuration(m.For.Std())
	case fleet.MarkWaited:
		return "proxy " + m.Of + " routes to the new master: " + DescribeImpact(m)
	case fleet.MarkDropped:
		return health.Count(m.Count, "earlier trace event") + " omitted"
	}
	return fill(m, map[string]string{
		fleet.MarkServes:     "OF accepts writes",
		fleet.MarkLastSeen:   "OF is last seen as a writable master",
		fleet.MarkEnding:     "OF is stopping and no longer accepts writes",
		fleet.MarkSilent:     "OF is not responding to its agent",
		fleet.MarkRefuses:    "OF refuses writes",
		fleet.MarkLastAnswer: "last reply from OF to this sentinel",
		fleet.MarkUnanswered: "first unanswered PING to OF",
		fleet.MarkLastStream: "TO still receives the replication stream from OF",
		fleet.MarkLinkLost:   "OF has lost its link to TO",
		fleet.MarkFollows:    "OF replicates from TO, link up",
		fleet.MarkDemoted:    "OF is now a replica of TO",
		fleet.MarkSuspected:  "TO suspects OF (fail?)",
		fleet.MarkFailed:     "TO marks OF as failed (fail)",
		fleet.MarkCleared:    "TO marks OF as healthy again",
	})
}

func sentinelTemplate(m fleet.TraceEvent) string {
	if m.Role == "sentinel" {
		m.Of = "sentinel " + m.Of
	}
	switch m.Word {
	case "+odown":
		if have, need, ok := strings.Cut(m.Text, "/"); ok {
			return fmt.Sprintf("reaches quorum: %s report %s as down, %s required", have, m.Of, need)
		}
	case "+try-failover":
		return fmt.Sprintf("starts a failover in epoch %d", m.Epoch)
	case "+vote-for-leader":
		return fmt.Sprintf("votes for %s in epoch %d", m.Of, m.Epoch)
	case "+elected-leader":
		return fmt.Sprintf("is elected failover leader in epoch %d", m.Epoch)
	}
	return fill(m, map[string]string{
		"+sdown":                         "marks OF as down",
		"-sdown":                         "can reach OF again",
		"+odown":                         "reaches quorum that OF is down",
		"-odown":                         "no longer has a quorum that OF is down",
		"+selected-slave":                "selects OF for promotion",
		"+failover-state-wait-promotion": "promotes OF",
		"+promoted-slave":                "sees OF as master",
		"+slave-reconf-done":             "sees OF replicating from the new master",
		"+switch-master":                 "announces TO as master",
		"+failover-end":                  "completes the failover",
		"+failover-end-for-timeout":      "times out waiting for the replicas",
		"-failover-abort-not-elected":    "aborts the failover: not elected",
		"-failover-abort-no-good-slave":  "aborts the failover: no eligible replica",
		"-failover-abort-slave-timeout":  "aborts the failover: the promotion timed out",
		"+convert-to-slave":              "converts OF to a replica",
		"+fix-slave-config":              "points OF to the current master",
		"+tilt":                          "enters TILT mode after a stall or clock jump",
		"-tilt":                          "exits TILT mode",
	})
}

// fill expands a mark's template, or returns the raw Word if it is from a newer version.
func fill(m fleet.TraceEvent, sentences map[string]string) string {
	s, known := sentences[m.Word]
	if !known {
		return strings.TrimSpace(m.Word + " " + m.Of)
	}
	return strings.NewReplacer("OF", m.Of, "TO", m.To).Replace(s)
}

// DescribeImpact describes the impact on a proxy's clients.
func DescribeImpact(m fleet.TraceEvent) string {
	waited, failed := "no command waited", "no errors"
	if m.Count > 0 {
		waited = fmt.Sprintf("%s waited up to %s", health.Count(m.Count, "command"), formatDuration(m.For.Std()))
	}
	if m.Errors > 0 {
		failed = health.Count(m.Errors, "error")
	}
	return waited + "; " + failed
}

func aside(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// formatDuration formats a duration.
func formatDuration(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.2f s", d.Seconds())
	}
	return fleet.Duration(d.Round(time.Second)).String()
}
