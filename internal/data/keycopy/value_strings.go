package keycopy

import (
	"context"
	"slices"
)

// maxShortString limits a key's name and value together, so that a batch of them stays below the lowest
// client-query-buffer-limit.
const maxShortString = 1024

// dumped returns v with a DUMP payload, also if it is plain.
func (v value) dumped() value {
	if !v.plain {
		return v
	}
	const length14 = 0x40 // the prefix of a length of 14 bits
	head, version := []byte{0, length14 | byte(len(v.payload)>>8), byte(len(v.payload))}, []byte{portableVersion, 0}
	return value{payload: string(head) + v.payload + string(version) + noChecksum, expires: v.expires}
}

// readSmallStrings returns the values of the keys that are short strings, and leaves the others zero. It uses MGET,
// which unlike GET does not fail on other types, and unlike DUMP does not try to compress each value.
func (b batch) readSmallStrings(ctx context.Context, sizes []int64) ([]value, error) {
	values, at := make([]value, len(b.names)), make([]int, 0, len(b.names))
	small := batch{b.from, b.db, make([]string, 0, len(b.names))}
	for i, size := range sizes {
		if size > 0 && size <= maxShortString && !b.from.refusesMGET.Load() {
			at, small.names = append(at, i), append(small.names, b.names[i])
		}
	}
	replies, expiries, err := small.withExpiries(ctx, small.mget())
	if err != nil {
		return nil, err
	}
	found := itemsOf(replies)
	if len(found) != len(at) { // the user of an import needs only DUMP, which also reports any other problem
		b.from.refusesMGET.Store(true)
		return values, nil
	}
	for n, r := range found {
		if r.kind == '$' && r.number >= 0 && len(small.names[n])+len(r.text) <= maxShortString && expiries[n] != gone {
			values[at[n]] = value{r.text, expiries[n], true}
		}
	}
	return values, nil
}

func (b batch) mget() (r request) {
	for some := range slices.Chunk(b.names, b.from.keysPerCommand()) {
		r.add("MGET", some...)
	}
	return r
}

// itemsOf joins arrays. An error reply has no items.
func itemsOf(replies []reply) (items []reply) {
	if len(replies) == 1 {
		return replies[0].items
	}
	for _, r := range replies {
		items = append(items, r.items...)
	}
	return items
}

// keysPerCommand returns how many keys of any slots a command can have.
func (sh *shard) keysPerCommand() int {
	if sh.began["cluster_enabled"] == "1" {
		return 1
	}
	return batchKeys
}

// withoutEqualStrings removes the short strings that have the same value and expiry on other. The rest are not plain.
func (l loaded) withoutEqualStrings(ctx context.Context, other *shard) (rest loaded, err error) {
	short := batch{other, l.db, make([]string, 0, len(l.names))}
	for i, name := range l.names {
		if l.values[i].plain {
			short.names = append(short.names, name)
		}
	}
	var found []reply
	var expiries []int64
	if len(short.names) > 0 && !other.lacksDatabase(ctx, l.db) {
		found, expiries, err = short.readStrings(ctx)
	}
	rest.batch = batch{from: l.from, db: l.db}
	for i, v := range l.values {
		if v.plain && len(found) > 0 {
			equal := found[0].number >= 0 && found[0].text == v.payload &&
				l.from.sameExpiry(other, v.expires, expiries[0])
			if found, expiries = found[1:], expiries[1:]; equal {
				continue
			}
		}
		rest.add(l.names[i], v.dumped())
	}
	return rest, err
}

// readStrings returns the keys' values and expiries, or nothing if MGET is refused.
func (b batch) readStrings(ctx context.Context) (values []reply, expiries []int64, _ error) {
	r := b.mget()
	r.add("INFO", "keyspace")
	replies, err := b.from.exchange(ctx, b.db, r)
	if err != nil {
		return nil, nil, err
	}
	last := len(replies) - 1
	if values = itemsOf(replies[:last]); len(values) != len(b.names) {
		return nil, nil, nil
	}
	if parseInfo(replies[last].text).lacksExpiries(b.db) {
		return values, make([]int64, len(values)), nil
	}
	if _, expiries, err = b.withExpiries(ctx, request{}); err != nil {
		return nil, nil, err
	}
	return values, expiries, nil
}
