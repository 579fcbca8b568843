package keycopy

import (
	"crypto/sha256"
	"errors"
	"hash"
	"strconv"
)

// streamParts leaves out statistics, consumers' idle times and idempotency IDs, which each server expires on its own.
func streamParts(stream map[string]any) map[string]part {
	parts := map[string]part{}
	add := func(prefix string, from map[string]any, names ...string) {
		for _, name := range names {
			if v, has := from[name]; has {
				parts[prefix+name] = part{value: v, optional: true}
			}
		}
	}
	add("", stream, "last-generated-id", "entries", "entries-added", "max-deleted-entry-id", "idmp-duration", "idmp-maxsize")
	for _, g := range list(stream["groups"]) {
		group := fields(g)
		var consumers []any
		for _, consumer := range list(group["consumers"]) {
			consumers = append(consumers, fields(consumer)["name"])
		}
		prefix := strconv.Quote(replyText(group["name"]))
		parts[prefix] = part{value: consumers}
		add(prefix, group, "last-delivered-id", "pending") // not entries-read, which Redis 7.0 does not replicate
	}
	return parts
}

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
