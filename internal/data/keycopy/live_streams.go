package keycopy

import (
	"context"
	"reflect"
	"slices"
	"strings"
)

// undoableBy returns the parts of a stream that a write command may restore to an earlier state, unseen by WATCH. The
// counts of commands are for the whole server, so each part that is listed without need hides differences on a busy one.
func undoableBy(command string) []string {
	switch command {
	case "xadd", "xdel", "xtrim": // they trigger WATCH
		return nil
	case "xack", "xackdel", "xdelex", "xgroup|create", "xgroup|createconsumer": // only other commands can undo them
		return nil
	case "xreadgroup", "xautoclaim": // they only advance a position, but can pass an entry back and forth
		return []string{streamOwners}
	}
	return []string{streamGroups, streamOwners}
}

// undoableSince returns the parts of streams that may have changed and changed back since the master's commandStats.
func (c *comparison) undoableSince(ctx context.Context, before info) (parts []string, _ error) {
	after, err := c.master.commandStats(ctx)
	if err != nil {
		return nil, err
	}
	if c.streamWrites == nil {
		table, err := c.master.do(ctx, "COMMAND")
		if err != nil {
			return nil, err
		}
		c.streamWrites = streamWrites(list(table))
	}
	for _, name := range c.streamWrites {
		if before["cmdstat_"+name] != after["cmdstat_"+name] {
			parts = append(parts, undoableBy(name)...)
		}
	}
	return parts, nil
}

// streamWrites returns the commands and subcommands that write to streams, from the reply to COMMAND.
func streamWrites(table []any) (names []string) {
	const name, flags, categories, subcommands = 0, 2, 6, 9
	for _, entry := range table {
		c := list(entry)
		if len(c) > categories && slices.Contains(list(c[flags]), "write") && slices.Contains(list(c[categories]), "@stream") {
			names = append(names, strings.ToLower(replyText(c[name])))
		}
		if len(c) > subcommands {
			names = append(names, streamWrites(list(c[subcommands]))...)
		}
	}
	return names
}

// differsOnlyIn reports whether two streams have differing parts, and all of those are among the given ones.
func (c content) differsOnlyIn(other content, parts []string) (differs bool) {
	if c.kind != "stream" || other.kind != "stream" || c.parts == nil || other.parts == nil {
		return false
	}
	for name, p := range c.parts {
		if !reflect.DeepEqual(p, other.parts[name]) {
			if !slices.Contains(parts, name) {
				return false
			}
			differs = true
		}
	}
	return differs
}
