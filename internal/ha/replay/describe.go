package replay

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// EventOf returns a readable event for a node's marks. Its kind is EventSentinel if any came from a
// sentinel.
func EventOf(group, node string, marks []fleet.TraceEvent) fleet.Event {
	e := fleet.Event{Group: group, Kind: fleet.EventTrace, What: "observed on " + node, Marks: marks}
	var words, message []string
	for _, event := range marks {
		if event.BySentinel() && !slices.Contains(words, event.Word) {
			words = append(words, event.Word)
		}
	}
	for _, event := range marks {
		if text := describe(event); (event.BySentinel() || len(words) == 0 || event.Word == fleet.MarkDropped) && !slices.Contains(message, text) {
			message = append(message, text)
		}
	}
	e.Why = strings.Join(message, "; ")
	if len(words) > 0 {
		e.Kind, e.What = fleet.EventSentinel, "the sentinel on "+node+" reports "+strings.Join(words, " ")
	}
	return e
}

// describe describes a mark. Sentinel marks omit the subject.
func describe(e fleet.TraceEvent) string {
	if e.BySentinel() {
		return sentinelTemplate(e)
	}
	switch e.Word {
	case fleet.MarkEnded:
		return "the server on " + e.Of + " exited" + aside(e.Text)
	case fleet.MarkPromoted:
		if e.Epoch > 0 {
			return fmt.Sprintf("%s is master in epoch %d", e.Of, e.Epoch)
		}
		return e.Of + " is master"
	case fleet.MarkDemoted:
		if e.To == "" {
			return e.Of + " is now a replica without a master"
		}
	case fleet.MarkAsked:
		if e.Shard > 0 {
			return "the agent asks " + e.To + " to take over"
		}
		return "the agent asks sentinel " + e.To + " for a failover"
	case fleet.MarkPlanned:
		return "switchover requested: " + e.Text
	case fleet.MarkHeld:
		return "writes to " + e.Of + " are paused for " + formatDuration(e.For.Std())
	case fleet.MarkWaited:
		return "proxy " + e.Of + " routes to the new master: " + DescribeImpact(e)
	case fleet.MarkDiscarded:
		return fmt.Sprintf("a sync discards about %d bytes of writes that %s had", e.Count, e.Of)
	case fleet.MarkDropped:
		return text.Count(e.Count, "earlier trace event") + " omitted"
	}
	return fill(e, map[string]string{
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

func sentinelTemplate(e fleet.TraceEvent) string {
	if e.Role == "sentinel" {
		e.Of = "sentinel " + e.Of
	}
	switch e.Word {
	case "+odown":
		if have, need, ok := strings.Cut(e.Text, "/"); ok {
			return fmt.Sprintf("reaches quorum: %s report %s as down, %s required", have, e.Of, need)
		}
	case "+try-failover":
		return fmt.Sprintf("starts a failover in epoch %d", e.Epoch)
	case "+vote-for-leader":
		return fmt.Sprintf("votes for %s in epoch %d", e.Of, e.Epoch)
	case "+elected-leader":
		return fmt.Sprintf("is elected failover leader in epoch %d", e.Epoch)
	}
	return fill(e, map[string]string{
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
func fill(e fleet.TraceEvent, sentences map[string]string) string {
	s, known := sentences[e.Word]
	if !known {
		return strings.TrimSpace(e.Word + " " + e.Of)
	}
	return strings.NewReplacer("OF", e.Of, "TO", e.To).Replace(s)
}

// DescribeImpact describes the impact on a proxy's clients.
func DescribeImpact(e fleet.TraceEvent) string {
	waited, failed := "no command waited", "no errors"
	if e.Count > 0 {
		waited = fmt.Sprintf("%s waited up to %s", text.Count(e.Count, "command"), formatDuration(e.For.Std()))
	}
	if e.Errors > 0 {
		failed = text.Count(e.Errors, "error")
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
