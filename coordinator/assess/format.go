package assess

import "time"

// formatSeconds formats d in whole seconds.
func formatSeconds(d time.Duration) string { return d.Round(time.Second).String() }

func ago(d time.Duration) string { return formatSeconds(d) + " old" }

func nodesOf(members []*member) []string {
	out := make([]string, len(members))
	for i, m := range members {
		out[i] = m.node
	}
	return out
}
