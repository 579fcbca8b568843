package redis

import (
	"context"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/ha/traffic"
)

const (
	// ownClient is the name of redfleet's connections, by which the slow log identifies their commands.
	ownClient = "__redfleet__"
	// maxOwnEntries is how many of those SlowCommands looks past. A slow log holds 128 entries by default.
	maxOwnEntries = 1000
)

// nameInHello names a connection as it logs in. The ClientName option would need a round trip and a permission.
type nameInHello struct{}

func (nameInHello) DialHook(next goredis.DialHook) goredis.DialHook { return next }

func (nameInHello) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return next
}

func (nameInHello) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, cmd goredis.Cmder) error {
		if hello, ok := cmd.(*goredis.MapStringInterfaceCmd); ok && hello.Name() == "hello" {
			*hello = *goredis.NewMapStringInterfaceCmd(ctx, append(hello.Args(), "setname", ownClient)...)
		}
		return next(ctx, cmd)
	}
}

// SlowCommands returns the newest n entries of the slow log that are not internal, newest first. The arguments are
// data, and the client is an application's address, so both are omitted unless withArguments is set.
func (c *StatsClient) SlowCommands(ctx context.Context, n int, withArguments bool) ([]stats.SlowEntry, error) {
	reply, err := c.do(ctx, "SLOWLOG", "GET", n+maxOwnEntries)
	entries := parseSlowLog(reply, withArguments)
	return entries[:min(n, len(entries))], err
}

// isInternalName reports whether a connection is redfleet's or Sentinel's. A proxy's shared connections carry the
// commands of applications.
func isInternalName(client string) bool {
	ofRedfleet := strings.HasPrefix(client, "redfleet-") && !strings.HasPrefix(client, traffic.LinkPrefix)
	ofSentinel := strings.HasPrefix(client, "sentinel-") &&
		(strings.HasSuffix(client, "-cmd") || strings.HasSuffix(client, "-pubsub"))
	return client == ownClient || ofRedfleet || ofSentinel
}

// isInternal reports whether redfleet, Sentinel or a replica sent a command.
func isInternal(client string, words []any) bool {
	return isInternalName(client) ||
		slices.Contains([]string{"PSYNC", "REPLCONF"}, strings.ToUpper(text(words[0]))) ||
		len(words) > 1 && (OwnChannel(text(words[1])) || text(words[1]) == helloChannel)
}

// parseSlowLog reads entries of the form: ID, time, duration, [command, arguments...], client address, client name.
func parseSlowLog(reply any, withArguments bool) (entries []stats.SlowEntry) {
	for _, entry := range items(reply) {
		fields := items(entry)
		if len(fields) < 6 || len(items(fields[3])) == 0 || isInternal(text(fields[5]), items(fields[3])) {
			continue
		}
		words := items(fields[3])
		e := stats.SlowEntry{At: time.Unix(number(fields[1]), 0), Micros: number(fields[2]), Command: strings.ToUpper(text(words[0]))}
		if withArguments {
			for _, word := range words[1:] {
				e.Arguments = append(e.Arguments, text(word))
			}
			e.Arguments, e.Client = withoutPasswords(e.Command, e.Arguments), text(fields[4])
			if proxy, shared := strings.CutPrefix(text(fields[5]), traffic.LinkPrefix); shared {
				e.Proxy = proxy
			} else {
				e.ClientName = traffic.Shorten(text(fields[5]))
			}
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
