package keycopy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// maxShortString limits a key's name and value together, so that a batch of them stays below the lowest
// client-query-buffer-limit.
const maxShortString = 1024

// shortString returns the value of a small string key. MSET and MGET handle those several times faster than RESTORE and
// DUMP do.
func (v value) shortString(name string) (string, bool) {
	return rdb.ShortString(v.payload[:max(len(v.payload)-footer, 0)], maxShortString-len(name))
}

// readSmallStrings returns the values of the keys that are small strings, and leaves the others empty. It uses MGET,
// which unlike GET does not fail on other types, and unlike DUMP does not try to compress each value.
func (b batch) readSmallStrings(ctx context.Context, sizes []int64) ([]value, error) {
	var at []int
	values, small := make([]value, len(b.names)), batch{from: b.from, db: b.db}
	for i, size := range sizes {
		if size > 0 && size <= maxShortString && !b.from.refusesMGET.Load() {
			at, small.names = append(at, i), append(small.names, b.names[i])
		}
	}
	found, err := small.readWith(ctx, "MGET", func(r reply) string {
		if len(r.items) != 1 || r.items[0].number < 0 || r.items[0].number > maxShortString {
			return ""
		}
		const length14 = 0x40 // the prefix of a length of 14 bits
		text := r.items[0].text
		head, version := []byte{0, length14 | byte(len(text)>>8), byte(len(text))}, []byte{portableVersion, 0}
		return string(head) + text + string(version) + noChecksum
	})
	if isReply(err) { // the user of an import needs only DUMP, which also reports any other problem
		b.from.refusesMGET.Store(true)
		return values, nil
	}
	for n, v := range found {
		values[at[n]] = v
	}
	return values, err
}

// keysPerCommand returns how many keys of any slots a command can have.
func (sh *shard) keysPerCommand() int {
	if sh.began["cluster_enabled"] == "1" {
		return 1
	}
	return batchKeys
}

// withoutEqualStrings removes the short strings that have the same value and expiry on other.
func (l loaded) withoutEqualStrings(ctx context.Context, other *shard) (rest loaded, _ error) {
	var at []int
	var names, texts []string
	for i, name := range l.names {
		if text, short := l.values[i].shortString(name); short {
			at, names, texts = append(at, i), append(names, name), append(texts, text)
		}
	}
	if len(names) == 0 || other.lacksDatabase(ctx, l.db) {
		return l, nil
	}
	values, expiries, err := batch{other, l.db, names}.readStrings(ctx)
	if err != nil || len(values) != len(names) {
		return l, err
	}
	equal := make([]bool, len(l.names))
	for n, i := range at {
		equal[i] = values[n].number >= 0 && values[n].text == texts[n] && expiries[n] == l.values[i].expires
	}
	rest.batch = batch{from: l.from, db: l.db}
	for i, name := range l.names {
		if !equal[i] {
			rest.add(name, l.values[i])
		}
	}
	return rest, nil
}

// readStrings returns the keys' values, or fewer if MGET is refused, and their expiries: 0 for none, or -1 if unknown.
func (b batch) readStrings(ctx context.Context) (values []reply, expiries []int64, _ error) {
	var r request
	for some := range slices.Chunk(b.names, b.from.keysPerCommand()) {
		r.add("MGET", some...)
	}
	r.add("INFO", "keyspace")
	replies, err := b.from.exchange(ctx, b.db, r)
	if err != nil {
		return nil, nil, err
	}
	values, expiries = make([]reply, 0, len(b.names)), make([]int64, len(b.names))
	for _, r := range replies {
		values = append(values, r.items...)
	}
	if strings.Contains(parseInfo(replies[len(replies)-1].text)[fmt.Sprint("db", b.db)], ",expires=0,") {
		return values, expiries, nil
	}
	command := "PTTL"
	if b.from.absolute {
		command = "PEXPIRETIME"
	}
	replies, err = b.askEach(ctx, command)
	for i, r := range replies {
		switch {
		case r.number == -1:
		case r.number > 0 && b.from.absolute:
			expiries[i] = r.number
		default:
			expiries[i] = -1
		}
	}
	return values, expiries, err
}
