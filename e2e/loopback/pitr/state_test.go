//go:build long

package pitr

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// session runs commands on one connection. A nil reply is not an error.
type session func(args ...any) (any, error)

func (s session) must(args ...any) any {
	reply, err := s(args...)
	if err != nil {
		panic(fmt.Sprintf("%q: %v", args, err))
	}
	return reply
}

func list(reply any) []any {
	items, _ := reply.([]any)
	return items
}

func pairs(reply any) map[string]any {
	all := map[string]any{}
	for pair := range slices.Chunk(list(reply), 2) {
		all[pair[0].(string)] = pair[1]
	}
	return all
}

// state is everything in a server, with one item for each hash field and each other key. It is read by ordinary
// commands, and shares no code with the comparison that a restore makes.
type state map[string]item

type item struct {
	Value string
	// KeyExpiry and FieldExpiry are in milliseconds; -1 is never, and -2 means that it expired while it was read.
	KeyExpiry, FieldExpiry int64
}

// at returns s without the items that have expired by now.
func (s state) at(now time.Time) state {
	passed := func(expiry int64) bool { return expiry != -1 && expiry <= now.UnixMilli() }
	s = maps.Clone(s)
	maps.DeleteFunc(s, func(_ string, i item) bool { return passed(i.KeyExpiry) || passed(i.FieldExpiry) })
	return s
}

func readState(server session) state {
	all := state{}
	for _, library := range list(server.must("FUNCTION", "LIST", "WITHCODE")) {
		all[fmt.Sprint("library ", pairs(library)["library_name"])] = item{fmt.Sprint(pairs(library)["library_code"]), -1, -1}
	}
	for db := range 2 {
		server.must("SELECT", db)
		for _, key := range list(server.must("KEYS", "*")) {
			items, err := readKey(server, key)
			expiry := server.must("PEXPIRETIME", key).(int64)
			if err != nil && expiry != -2 {
				panic(fmt.Sprintf("reading %s: %v", key, err))
			}
			for field, i := range items {
				i.KeyExpiry = expiry
				all[fmt.Sprint(db, " ", key, " ", field)] = i
			}
		}
	}
	return all
}

// readKey returns a hash's fields by name, and any other value under its type.
func readKey(server session, key any) (map[string]item, error) {
	kind := server.must("TYPE", key).(string)
	var value any
	var err error
	switch kind {
	case "none":
		return nil, nil
	case "hash":
		return readHash(server, key), nil
	case "string":
		value, err = server("GET", key)
	case "list":
		value, err = server("LRANGE", key, 0, -1)
	case "set":
		value, err = server("SORT_RO", key, "ALPHA")
	case "zset":
		value, err = server("ZRANGE", key, 0, -1, "WITHSCORES")
	case "array":
		value = []any{server.must("ARSCAN", key, 0, math.MaxInt64), server.must("ARNEXT", key)}
	case "vectorset":
		vectors := map[any]any{}
		for _, name := range list(server.must("VRANGE", key, "-", "+")) {
			vectors[name] = []any{server.must("VEMB", key, name), server.must("VGETATTR", key, name)}
		}
		value = vectors
	case "stream":
		value, err = readStream(server, key)
	default:
		err = fmt.Errorf("the test cannot read the type %s", kind)
	}
	return map[string]item{kind: {Value: fmt.Sprint(value), FieldExpiry: -1}}, err
}

func readHash(server session, key any) map[string]item {
	fields := map[string]item{}
	for name, value := range pairs(server.must("HGETALL", key)) {
		field := item{Value: value.(string), FieldExpiry: -1}
		if reply, err := server("HPEXPIRETIME", key, "FIELDS", 1, name); err == nil { // Redis 7.0 has no such command
			field.FieldExpiry = list(reply)[0].(int64)
		}
		fields[name] = field
	}
	return fields
}

// readStream leaves out what a master does not replicate: statistics, idle times and consumers without pending entries.
func readStream(server session, key any) (any, error) {
	reply, err := server("XINFO", "STREAM", key, "FULL", "COUNT", 0)
	stream := pairs(reply)
	kept := []any{stream["entries"], stream["last-generated-id"], stream["entries-added"], stream["max-deleted-entry-id"],
		stream["idmp-duration"]}
	for _, group := range list(stream["groups"]) {
		kept = append(kept, pairs(group)["name"], pairs(group)["last-delivered-id"], pairs(group)["pending"])
	}
	return kept, err
}
