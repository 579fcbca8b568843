package redis

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/ha/stats"
)

// SlowCommands returns the newest n entries of the slow log, newest first. The arguments are data, and the client is
// an application's address, so both are omitted unless withArguments is set.
func (c *StatsClient) SlowCommands(ctx context.Context, n int, withArguments bool) ([]stats.SlowEntry, error) {
	reply, err := c.do(ctx, "SLOWLOG", "GET", n)
	return parseSlowLog(reply, withArguments), err
}

// parseSlowLog reads entries of the form: ID, time, duration, [command, arguments...], client address, client name.
func parseSlowLog(reply any, withArguments bool) (entries []stats.SlowEntry) {
	for _, entry := range items(reply) {
		fields := items(entry)
		if len(fields) < 5 || len(items(fields[3])) == 0 {
			continue
		}
		words := items(fields[3])
		e := stats.SlowEntry{At: time.Unix(number(fields[1]), 0), Micros: number(fields[2]), Command: strings.ToUpper(text(words[0]))}
		if withArguments {
			for _, word := range words[1:] {
				e.Arguments = append(e.Arguments, text(word))
			}
			e.Arguments, e.Client = withoutPasswords(e.Command, e.Arguments), text(fields[4])
		}
		entries = append(entries, e)
	}
	return entries
}

// withoutPasswords redacts the arguments of commands that can carry a password. Engines differ in what they redact.
func withoutPasswords(command string, arguments []string) []string {
	keep := len(arguments)
	switch command {
	case "AUTH", "HELLO", "MIGRATE":
		keep = 0
	case "ACL", "CONFIG":
		keep = 1
	}
	if keep >= len(arguments) {
		return arguments
	}
	return slices.Concat(arguments[:keep], []string{"(redacted)"})
}
