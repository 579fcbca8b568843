package keycopy

import (
	"context"
	"crypto/sha256"
	"errors"
	"hash"
	"reflect"
	"slices"
	"strings"
)

// A stream has three digests, because different commands can change each of them and change it back. streamGroups has
// the last ID, each group's position and the IDs of its pending entries, and streamOwners has their consumers.
const streamEntries, streamGroups, streamOwners = "entries", "groups", "owners"

func streamDigests(entries, groups, owners string) map[string]part {
	return map[string]part{streamEntries: {value: entries}, streamGroups: {value: groups}, streamOwners: {value: owners}}
}

// streamHashes are the digests of a stream while it is read.
type streamHashes struct{ entries, groups, owners hash.Hash }

// readStreamDigests reads the rest of the reply to XINFO STREAM FULL.
func (c *bulkConn) readStreamDigests(head reply) (map[string]part, error) {
	h := streamHashes{sha256.New(), sha256.New(), sha256.New()}
	err := c.hashStream(h, head)
	return streamDigests(string(h.entries.Sum(nil)), string(h.groups.Sum(nil)), string(h.owners.Sum(nil))), err
}

// hashStream hashes the reply to XINFO STREAM FULL, or one of its groups: the entries, each group's position, and the
// ID and owner of each pending entry. A master does not replicate idle consumers, nor the delivery time and count
// when a consumer reads its pending entries again. The statistics depend on the engine's version.
func (c *bulkConn) hashStream(h streamHashes, head reply) (err error) {
	for range head.number / 2 {
		var name, v reply
		if err := errors.Join(c.read(&name), c.readHead(&v)); err != nil {
			return err
		}
		switch name.text {
		case "entries":
			err = c.hashReply(h.entries, v)
		case "last-generated-id", "name", "last-delivered-id":
			err = c.hashReply(h.groups, v)
		case "groups":
			err = c.eachItem(v, func(_ int64, group reply) error { return c.hashStream(h, group) })
		case "pending":
			err = c.eachItem(v, func(_ int64, entry reply) error {
				return c.eachItem(entry, func(i int64, field reply) error {
					switch i {
					case 0:
						return c.hashReply(h.groups, field)
					case 1:
						return c.hashReply(h.owners, field)
					}
					return c.hashReply(nil, field)
				})
			})
		default:
			err = c.hashReply(nil, v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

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
