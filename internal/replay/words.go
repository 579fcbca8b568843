package replay

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Told returns a readable event for a node's marks. Its kind is EventSentinel if any came from a
// sentinel.
func Told(group, node string, marks []fleet.Mark) fleet.Event {
	e := fleet.Event{Group: group, Kind: fleet.EventTrace, What: "seen on " + node, Marks: marks}
	var words, said []string
	for _, m := range marks {
		if m.BySentinel() && !slices.Contains(words, m.Word) {
			words = append(words, m.Word)
		}
	}
	for _, m := range marks {
		if text := say(m); (m.BySentinel() || len(words) == 0 || m.Word == fleet.MarkDropped) && !slices.Contains(said, text) {
			said = append(said, text)
		}
	}
	if e.Why = strings.Join(said, "; "); len(words) > 0 {
		e.Kind, e.What = fleet.EventSentinel, "the sentinel on "+node+" says "+strings.Join(words, " ")
	}
	return e
}

// say describes a mark. Sentinel marks omit the subject.
func say(m fleet.Mark) string {
	if m.BySentinel() {
		return sentinelSays(m)
	}
	switch m.Word {
	case fleet.MarkEnded:
		return "the process of " + m.Of + " has ended" + aside(m.Text)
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
		return "a planned failover is asked for: " + m.Text
	case fleet.MarkHeld:
		return "the writes of " + m.Of + " are held, for " + length(m.For.Std())
	case fleet.MarkWaited:
		return "proxy " + m.Of + " leads to the new master: " + Waits(m)
	case fleet.MarkDropped:
		return count(m.Count, "earlier mark") + " left out"
	}
	return fill(m, map[string]string{
		fleet.MarkServes:     "OF takes writes",
		fleet.MarkLastSeen:   "last look at OF as a master that takes writes",
		fleet.MarkEnding:     "OF was told to end, and takes no more writes",
		fleet.MarkSilent:     "OF does not answer its agent",
		fleet.MarkRefuses:    "OF refuses writes",
		fleet.MarkLastAnswer: "last answer of OF to this sentinel",
		fleet.MarkUnanswered: "first PING that OF does not answer",
		fleet.MarkLastStream: "TO still gets the stream of OF",
		fleet.MarkLinkLost:   "OF has lost its link to TO",
		fleet.MarkFollows:    "OF follows TO, link up",
		fleet.MarkDemoted:    "OF is a replica of TO now",
		fleet.MarkSuspected:  "TO suspects OF (fail?)",
		fleet.MarkFailed:     "TO counts OF as failed (fail)",
		fleet.MarkCleared:    "TO counts OF as well again",
	})
}

func sentinelSays(m fleet.Mark) string {
	if m.Role == "sentinel" {
		m.Of = "sentinel " + m.Of
	}
	switch m.Word {
	case "+odown":
		if have, need, ok := strings.Cut(m.Text, "/"); ok {
			return fmt.Sprintf("finds that %s count %s as down, and %s are enough", have, m.Of, need)
		}
	case "+try-failover":
		return fmt.Sprintf("begins a failover in epoch %d", m.Epoch)
	case "+vote-for-leader":
		return fmt.Sprintf("votes for %s in epoch %d", m.Of, m.Epoch)
	case "+elected-leader":
		return fmt.Sprintf("leads the failover in epoch %d", m.Epoch)
	}
	return fill(m, map[string]string{
		"+sdown":                         "counts OF as down",
		"-sdown":                         "hears OF again",
		"+odown":                         "finds that enough count OF as down",
		"-odown":                         "no longer finds that enough count OF as down",
		"+selected-slave":                "chooses OF",
		"+failover-state-wait-promotion": "tells OF to be master",
		"+promoted-slave":                "sees OF as master",
		"+slave-reconf-done":             "sees OF follow the new master",
		"+switch-master":                 "names TO as master",
		"+failover-end":                  "ends the failover",
		"+failover-end-for-timeout":      "waits no longer for the replicas",
		"-failover-abort-not-elected":    "gives up: it was not elected",
		"-failover-abort-no-good-slave":  "gives up: no replica is fit",
		"-failover-abort-slave-timeout":  "gives up: the replica was not promoted in time",
		"+convert-to-slave":              "makes OF a replica",
		"+fix-slave-config":              "has OF follow the master",
		"+tilt":                          "stops judging, after a stall or a jump of its clock",
		"-tilt":                          "judges again",
	})
}

// fill expands a mark's template, or returns the raw Word if it is from a newer version.
func fill(m fleet.Mark, sentences map[string]string) string {
	s, known := sentences[m.Word]
	if !known {
		return strings.TrimSpace(m.Word + " " + m.Of)
	}
	return strings.NewReplacer("OF", m.Of, "TO", m.To).Replace(s)
}

// Waits describes the impact on a proxy's clients.
func Waits(m fleet.Mark) string {
	waited, failed := "no command waited", "no error"
	if m.Count > 0 {
		waited = fmt.Sprintf("%s waited, %s at most", count(m.Count, "command"), length(m.For.Std()))
	}
	if m.Errors > 0 {
		failed = count(m.Errors, "error")
	}
	return waited + "; " + failed
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

func aside(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// length formats a duration.
func length(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.2f s", d.Seconds())
	}
	return fleet.Duration(d.Round(time.Second)).String()
}
