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

	goredis "github.com/redis/go-redis/v9"
)

// firstFieldExpiry: from this number on, a payload's first byte can stand for a hash whose fields expire (rdb.h).
const firstFieldExpiry = 22

// doubt is a key whose payloads differ. Its values can be equal all the same: in a set or hash the order is each server's
// own, and an encoding depends on history, settings and version.
type doubt struct {
	name         string
	fieldsExpire bool
	value
}

// digests stand for the values of some keys as commands give them. One is nil for a module's type, which no command here reads.
func (sh *shard) digests(ctx context.Context, db int, keys []doubt) ([][]byte, error) {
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
	digests := make([][]byte, len(keys))
	for i, k := range keys {
		kind := text(types[i].Val())
		reply, err := replies[i].Result()
		switch {
		case commands[i][0] == "TYPE" && err == nil, errors.Is(err, goredis.Nil), goredis.HasErrorPrefix(err, "WRONGTYPE"), goredis.HasErrorPrefix(err, "no such key"):
			continue
		case err != nil:
			return nil, sh.fail(ctx, fmt.Sprint(commands[i][0], " of ", Key{db, k.name}), err)
		}
		h := sha256.New()
		feed(h, []any{kind, canonical(kind, reply)})
		if names := slices.Sorted(maps.Keys(fields(reply))); kind == "hash" && k.fieldsExpire && len(names) > 0 {
			ask := command{"HPEXPIRETIME", k.name, "FIELDS", len(names)}
			for _, name := range names {
				ask = append(ask, name)
			}
			expiries, err := sh.pipeline(ctx, db, ask)
			if err != nil {
				return nil, err
			}
			for n, when := range list(expiries[0].Val()) { // none on an engine without the command
				if when != int64(-1) {
					feed(h, []any{names[n], when})
				}
			}
		}
		digests[i] = h.Sum(nil)
	}
	return digests, nil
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
