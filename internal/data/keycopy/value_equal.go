package keycopy

import (
	"maps"
	"reflect"
	"time"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// expiryTolerance is the tolerance, in milliseconds, for an expiry computed from a TTL. A key this close
// to expiring may already be missing on one side.
const expiryTolerance = 1000

func (v value) expiresSoon(now time.Time) bool {
	return v.expires != 0 && v.expires < now.UnixMilli()+expiryTolerance
}

func nearExpiry(a, b, tolerance int64) bool {
	return a == b || min(a, b) > 0 && max(a-b, b-a) <= tolerance
}

// sameExpiry reports whether expiries that were read from the two servers are the same.
func (sh *shard) sameExpiry(other *shard, here, there int64) bool {
	if sh.absolute && other.absolute || min(here, there) <= 0 {
		return here == there
	}
	return max(here-there, there-here) <= expiryTolerance
}

// sameBytes reports whether w is stored as v, which exists, apart from the order of a hash table.
func sameBytes(v, w value) bool {
	if v.plain || w.plain || w.missing() {
		return v.plain == w.plain && v.payload == w.payload
	}
	a, b := v.payload[:len(v.payload)-footer], w.payload[:len(w.payload)-footer]
	return a == b || rdb.SameTable(a, b)
}

// compareInModule reports whether two payloads are values of one module type that are known to be equal, or to differ.
func compareInModule(v, w value) (equal, differ bool) {
	if v.payload[0] != moduleType || w.payload[0] != moduleType {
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

func (c content) equal(other content) bool { return c.within(other) && other.within(c) }

func (c content) within(other content) bool {
	for name, p := range c.parts {
		if q, has := other.parts[name]; (has || !p.optional) && !reflect.DeepEqual(p, q) {
			return false
		}
	}
	return true
}
