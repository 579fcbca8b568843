package assess

import "time"

// span formats d in whole seconds.
func span(d time.Duration) string { return d.Round(time.Second).String() }

func ago(d time.Duration) string { return span(d) + " old" }

func nodesOf(members []*member) []string {
	out := make([]string, len(members))
	for i, m := range members {
		out[i] = m.node
	}
	return out
}
