package keycopy

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// firstFieldExpiry: from this number on, a payload's first byte can stand for a hash whose fields expire (rdb.h).
const firstFieldExpiry = 22

func (v value) fading() bool { return v.payload[0] >= firstFieldExpiry }

// doubt is a key whose payloads differ. Its values can be equal all the same: in a set or hash the order is each server's
// own, and an encoding depends on history, settings and version.
type doubt struct {
	name   string
	fading bool
	// how it differs, if it does.
	how string
}

// Digests that are of no value: a module's type is read by no command here.
const (
	gone   = "gone"
	unread = ""
)

// digests stand for the values of some keys as commands give them.
func (sh *shard) digests(ctx context.Context, db int, keys []doubt, now time.Time) ([]string, error) {
	digests := make([]string, len(keys))
	if len(keys) == 0 || sh.lacks(ctx, db) {
		return digests, nil
	}
	commands := make([]command, len(keys))
	for i, k := range keys {
		commands[i] = command{"TYPE", k.name}
	}
	types, err := sh.pipeline(ctx, db, commands...)
	if err != nil {
		return nil, err
	}
	for i, k := range keys {
		if whole := reading(text(types[i].Val()), k.name); whole != nil {
			commands[i] = whole
		}
	}
	replies, err := sh.pipeline(ctx, db, commands...)
	if err != nil {
		return nil, err
	}
	for i, k := range keys {
		kind := text(types[i].Val())
		reply, err := replies[i].Result()
		switch {
		case kind == "none", errors.Is(err, goredis.Nil), goredis.HasErrorPrefix(err, "no such key"):
			digests[i] = gone
			continue
		case commands[i][0] == "TYPE" && err == nil, goredis.HasErrorPrefix(err, "WRONGTYPE"):
			continue
		case err != nil:
			return nil, sh.fail(ctx, fmt.Sprint(commands[i][0], " of ", Key{db, k.name}), err)
		}
		if reply = canonical(kind, reply); kind == "hash" && k.fading {
			if reply, err = sh.lasting(ctx, Key{db, k.name}, list(reply), now); err != nil {
				return nil, err
			}
		}
		if items, is := reply.([]any); is && len(items) == 0 {
			digests[i] = gone
			continue
		}
		h := sha256.New()
		feed(h, []any{kind, reply})
		digests[i] = string(h.Sum(nil))
	}
	return digests, nil
}

// lasting gives a hash's fields and values with their expiries, without those that are about to expire.
func (sh *shard) lasting(ctx context.Context, k Key, pairs []any, now time.Time) (kept []any, _ error) {
	ask := command{"HPEXPIRETIME", k.Name, "FIELDS", len(pairs) / 2}
	for pair := range slices.Chunk(pairs, 2) {
		ask = append(ask, pair[0])
	}
	replies, err := sh.pipeline(ctx, k.DB, ask)
	if err != nil {
		return nil, err
	}
	expiries := list(replies[0].Val()) // none on an engine without the command
	for i := range len(pairs) / 2 {
		when := int64(-1)
		if i < len(expiries) {
			when, _ = expiries[i].(int64)
		}
		if when == -1 || !(value{expires: when}).ending(now) {
			kept = append(kept, pairs[2*i], pairs[2*i+1], when)
		}
	}
	return kept, nil
}

// reading is the command that gives all of a key.
func reading(kind, name string) command {
	switch kind {
	case "string":
		return command{"GET", name}
	case "list":
		return command{"LRANGE", name, 0, -1}
	case "set":
		return command{"SMEMBERS", name}
	case "hash":
		return command{"HGETALL", name}
	case "zset":
		return command{"ZRANGE", name, 0, -1, "WITHSCORES"}
	case "stream":
		return command{"XINFO", "STREAM", name, "FULL", "COUNT", 0}
	}
	return nil
}

// canonical is such a reply without what differs between servers that hold the same.
func canonical(kind string, reply any) any {
	switch items := list(reply); kind {
	case "set":
		slices.SortFunc(items, func(a, b any) int { return strings.Compare(text(a), text(b)) })
	case "hash":
		var sorted []any
		all := fields(reply)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			sorted = append(sorted, name, all[name])
		}
		return sorted
	case "zset":
		for i := 1; i < len(items); i += 2 { // 0.1 is 0.10000000000000001 before Redis 7.2
			score, _ := strconv.ParseFloat(text(items[i]), 64)
			items[i] = score
		}
	case "stream":
		stream := fields(reply)
		kept := []any{stream["last-generated-id"], stream["entries"]}
		for _, g := range list(stream["groups"]) {
			group := fields(g)
			kept = append(kept, group["name"], group["last-delivered-id"], group["pending"])
			for _, consumer := range list(group["consumers"]) {
				kept = append(kept, fields(consumer)["name"])
			}
		}
		return kept
	}
	return reply
}

// feed writes a reply so that no other gives the same bytes.
func feed(h hash.Hash, reply any) {
	switch v := reply.(type) {
	case []any:
		fmt.Fprintf(h, "*%d ", len(v))
		for _, item := range v {
			feed(h, item)
		}
	case string:
		fmt.Fprintf(h, "$%d %s", len(v), v)
	default:
		fmt.Fprintf(h, ":%v ", v)
	}
}
