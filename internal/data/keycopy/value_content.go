package keycopy

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	goredis "github.com/redis/go-redis/v9"
)

// firstFieldExpiry is the lowest RDB type that can denote a hash with field expiry (rdb.h).
const firstFieldExpiry = 22

func (v value) hasFieldExpiry() bool { return !v.plain && v.payload[0] >= firstFieldExpiry }

// mismatch is a key whose payloads differ. Its values may still be equal: set and hash order varies by
// server, and encodings depend on history, settings and version.
type mismatch struct {
	name        string
	fieldExpiry bool
	expires     int64
	// how is reported if the values differ.
	how string
	// differs is set if the payloads alone show that the values of a module differ.
	differs bool
}

// noKey is the type of a key that does not exist.
const noKey = "none"

// content is a key's value as commands return it, without what varies between servers that hold the same data.
type content struct {
	kind string
	// parts is nil for a type that no command here can read, such as a module's.
	parts map[string]part
}

// part is a hash field, a vector, a property of a stream, or the digest of a simpler value.
type part struct {
	value   any
	expires int64
	// optional parts are compared only if both servers report them, because older versions do not.
	optional bool
}

// coverage is how much of a value a content has.
type coverage int

const (
	// allDumped covers what DUMP and RESTORE preserve.
	allDumped coverage = iota
	// allReplicated covers only what a master replicates. That excludes the cache of a HyperLogLog, and some properties
	// of a stream.
	allReplicated
)

// contents reads the types and values of some keys, to compare them with a copy.
func (sh *shard) contents(ctx context.Context, db int, keys []mismatch) ([]content, error) {
	all := slices.Repeat([]content{{kind: noKey}}, len(keys))
	if len(keys) == 0 || sh.lacksDatabase(ctx, db) {
		return all, nil
	}
	b := batch{from: sh, db: db}
	for _, m := range keys {
		b.names = append(b.names, m.name)
	}
	types, err := b.types(ctx)
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].kind = types[i].text
	}
	return all, sh.addParts(ctx, db, keys, all, allDumped)
}

// addParts reads the values of keys whose types are in all. A key that has since lost its type becomes noKey.
func (sh *shard) addParts(ctx context.Context, db int, keys []mismatch, all []content, cover coverage) error {
	var commands []command
	var at []int
	for i, m := range keys {
		if all[i].kind == "stream" && cover == allReplicated {
			continue // digests are enough
		}
		if whole := readCommand(all[i].kind, m); whole != nil {
			commands, at = append(commands, whole), append(at, i)
		}
	}
	replies, err := sh.readAll(ctx, db, commands...)
	if err != nil {
		return err
	}
	for n, i := range at {
		if replies[n] == nil {
			all[i].kind = noKey
			continue
		}
		all[i].parts, err = sh.parts(ctx, db, keys[i].name, all[i].kind, replies[n])
		if err != nil {
			return err
		}
	}
	return sh.addDigests(ctx, db, keys, all, cover)
}

// readAll returns the replies to commands that each read one key; nil if the key is gone or has changed its type.
func (sh *shard) readAll(ctx context.Context, db int, commands ...command) ([]any, error) {
	replies, err := sh.pipeline(ctx, db, commands...)
	if err != nil {
		return nil, err
	}
	values := make([]any, len(replies))
	for i, r := range replies {
		switch err := r.Err(); {
		case err == nil:
			values[i] = r.Val()
		case errors.Is(err, goredis.Nil), goredis.HasErrorPrefix(err, "no such key"), goredis.HasErrorPrefix(err, "WRONGTYPE"):
		default:
			name := commands[i][1]
			if commands[i][0] == "XINFO" {
				name = commands[i][2]
			}
			return nil, sh.wrapError(ctx, fmt.Sprint(commands[i][0], " of ", Key{db, replyText(name)}), err)
		}
	}
	return values, nil
}

// readCommand returns the command that reads a key's value or element names, or nil if the type is unknown or a digest
// is enough.
func readCommand(kind string, m mismatch) command {
	switch name := m.name; kind {
	case "hash":
		if m.fieldExpiry {
			return command{"HGETALL", name}
		}
	case "stream":
		return command{"XINFO", "STREAM", name, "FULL", "COUNT", 0}
	case "array":
		return command{"ARSCAN", name, 0, uint64(math.MaxUint64 - 1)}
	case "vectorset":
		return command{"VRANDMEMBER", name, math.MaxInt32}
	}
	return nil
}

// parts completes and normalizes the reply to the command from readCommand.
func (sh *shard) parts(ctx context.Context, db int, name, kind string, reply any) (map[string]part, error) {
	switch kind {
	case "hash":
		return sh.hashParts(ctx, db, name, list(reply))
	case "stream":
		return streamParts(fields(reply)), nil
	case "vectorset":
		return sh.vectorParts(ctx, db, name, list(reply))
	}
	cursor, err := sh.readAll(ctx, db, command{"ARNEXT", name})
	return map[string]part{"elements": {value: reply}, "cursor": {value: cursor}}, err
}

func (sh *shard) hashParts(ctx context.Context, db int, name string, pairs []any) (map[string]part, error) {
	expiries, err := sh.fieldExpiries(ctx, db, name, pairs)
	parts := make(map[string]part, len(expiries))
	for i, expires := range expiries {
		parts[replyText(pairs[2*i])] = part{value: pairs[2*i+1], expires: expires}
	}
	return parts, err
}

// fieldExpiries returns the expiry, or 0, of each of a hash's fields, which pairs lists with their values.
func (sh *shard) fieldExpiries(ctx context.Context, db int, name string, pairs []any) ([]int64, error) {
	expiries := make([]int64, len(pairs)/2)
	if len(expiries) == 0 || sh.lacksFieldExpiry.Load() {
		return expiries, nil
	}
	query := command{"HPEXPIRETIME", name, "FIELDS", len(expiries)}
	for pair := range slices.Chunk(pairs, 2) {
		query = append(query, pair[0])
	}
	replies, err := sh.pipeline(ctx, db, query)
	if err != nil {
		return nil, err
	}
	if err := replies[0].Err(); err != nil && !isUnknownCommand(err) && !goredis.HasErrorPrefix(err, "WRONGTYPE") {
		return nil, sh.wrapError(ctx, fmt.Sprint("HPEXPIRETIME of ", Key{db, name}), err)
	}
	sh.lacksFieldExpiry.Store(isUnknownCommand(replies[0].Err()))
	for i, expiry := range list(replies[0].Val()) {
		if i < len(expiries) && expiry != int64(-1) {
			expiries[i], _ = expiry.(int64) // -2, for a field that is gone by now, is in the past too
		}
	}
	return expiries, nil
}

// vectorParts reads each element's vector and attributes. The links between them are an index, and are not compared.
func (sh *shard) vectorParts(ctx context.Context, db int, name string, elements []any) (map[string]part, error) {
	info, err := sh.readAll(ctx, db, command{"VINFO", name})
	if err != nil {
		return nil, err
	}
	parts := map[string]part{}
	for _, setting := range []string{"quant-type", "vector-dim", "projection-input-dim", "hnsw-m"} {
		if v, has := fields(info[0])[setting]; has {
			parts[setting] = part{value: v, optional: true}
		}
	}
	for some := range slices.Chunk(elements, batchKeys) {
		var commands []command
		for _, element := range some {
			commands = append(commands, command{"VEMB", name, element, "RAW"}, command{"VGETATTR", name, element})
		}
		replies, err := sh.readAll(ctx, db, commands...)
		if err != nil {
			return nil, err
		}
		for i, element := range some {
			parts["element "+replyText(element)] = part{value: replies[2*i : 2*i+2]}
		}
	}
	return parts, nil
}
