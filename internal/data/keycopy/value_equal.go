package keycopy

import (
	"maps"
	"reflect"
	"time"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Two keys are equal if they have the same expiry (nearExpiry) and the same value. Their payloads often show that
// (comparePayloads). Otherwise, what commands return for them decides (content.equal).

// expiryTolerance is the tolerance, in milliseconds, for an expiry computed from a TTL. A key this close
// to expiring may already be missing on one side.
const expiryTolerance = 1000

func (v value) expiresSoon(now time.Time) bool {
	return v.expires != 0 && v.expires < now.UnixMilli()+expiryTolerance
}

// nearExpiry reports whether two keys have no expiry, or expiries that differ by at most tolerance.
func nearExpiry(a, b, tolerance int64) bool {
	return a == b || min(a, b) > 0 && max(a-b, b-a) <= tolerance
}

// sameExpiry reports whether expiries that were read from the two servers are the same.
func (sh *shard) sameExpiry(other *shard, here, there int64) bool {
	if sh.absolute && other.absolute {
		return here == there
	}
	return nearExpiry(here, there, expiryTolerance)
}

// maxSortedTable limits the payloads whose entries sameBytes sorts. A larger table is hashed as it is read, which takes
// no memory.
const maxSortedTable = maxPlainString

// sameBytes reports whether w is stored as v, which exists, apart from the order of a hash table.
func sameBytes(v, w value) bool {
	if v.plain || w.plain || w.missing() {
		return v.plain == w.plain && v.payload == w.payload
	}
	a, b := v.payload[:len(v.payload)-footer], w.payload[:len(w.payload)-footer]
	return a == b || len(a) <= maxSortedTable && rdb.SameTable(a, b)
}

// comparePayloads reports whether the payloads of two existing keys show that their values are equal, or that they
// differ. Only those of one module type can show a difference, because other types have several encodings.
func comparePayloads(v, w value) (equal, differ bool) {
	switch {
	case sameBytes(v, w):
		return true, false
	case v.plain || w.plain || v.payload[0] != moduleType || w.payload[0] != moduleType:
		return false, false
	}
	return rdb.CompareModuleValues(v.payload[1:len(v.payload)-footer], w.payload[1:len(w.payload)-footer])
}

// withoutExpiring removes the fields that have expired or are about to. A hash without fields does not exist.
func (c content) withoutExpiring(now time.Time) content {
	maps.DeleteFunc(c.parts, func(_ string, p part) bool { return value{expires: p.expires}.expiresSoon(now) })
	if c.kind == "hash" && len(c.parts) == 0 {
		return content{kind: noKey}
	}
	return c
}

// equal reports whether two contents have the same type and parts. It cannot tell values without parts apart.
func (c content) equal(other content) bool {
	return c.kind == other.kind && c.within(other) && other.within(c)
}

func (c content) within(other content) bool {
	for name, p := range c.parts {
		if q, has := other.parts[name]; (has || !p.optional) && !reflect.DeepEqual(p, q) {
			return false
		}
	}
	return true
}
