package keycopy

import (
	"encoding/binary"
	"slices"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

const (
	// maxPlainString limits a string that is read and written as it is, so that it is below the lowest
	// proto-max-bulk-len and client-query-buffer-limit.
	maxPlainString = 512 << 10
	// maxShortString limits a key's name and value together, so that a whole batch of them is below those too.
	maxShortString = 1024
)

// plainString returns the string in the type byte and value of a DUMP payload, if it is to be handled as it is. A long
// one that is compressed stays so.
func plainString(kind byte, value string) (string, bool) {
	return rdb.ShortString(kind, value, min(max(len(value), maxShortString), maxPlainString))
}

// dumped returns v with a DUMP payload, also if it is plain.
func (v value) dumped() value {
	if !v.plain {
		return v
	}
	const length32 = 0x80 // the prefix of a length of 32 bits
	head, version := binary.BigEndian.AppendUint32([]byte{0, length32}, uint32(len(v.payload))), []byte{portableVersion, 0}
	return value{payload: string(head) + v.payload + string(version) + noChecksum, expires: v.expires}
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
