package rdb_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Parts of a module's value: the ID of a type in two versions, and a field of each kind.
const (
	typeID, laterTypeID = "\x81counter\x00", "\x81counter\x01"
	number, word        = "\x02\x07", "\x05\x02ab"
	floats              = "\x03four\x04and four"
)

func TestScanPassesOnModuleData(t *testing.T) {
	const aux, key = "\xf7" + typeID + "\x02\x01" + word + "\x00", "\xfc12345678\x07\x01m" + typeID + number + floats + "\x00"
	var keys, rest string
	err := rdb.Scan(strings.NewReader(sealed(aux+key+"\x00\x01k\x01v")), func(r *rdb.Record) error {
		if r.IsKey {
			keys += r.Name
		} else {
			rest += r.Raw
		}
		return nil
	})
	if err != nil || keys != "k" || !strings.Contains(rest, aux+key) {
		t.Errorf("keys %q, other records %q, %v", keys, rest, err)
	}
}

func TestCompareModuleValues(t *testing.T) {
	for name, c := range map[string]struct {
		other string
		want  bool
	}{
		"another number":  {typeID + "\x02\x08" + word + "\x00", true},
		"another string":  {typeID + number + "\x05\x02ac\x00", true},
		"another field":   {typeID + number + word + word + "\x00", true},
		"another order":   {typeID + word + number + "\x00", false},
		"compressed":      {typeID + number + "\x05\xc3\x03\x02\x01ab\x00", false},
		"another version": {laterTypeID + number + "\x00", false},
		"truncated":       {typeID + number, false},
	} {
		equal, differ := rdb.CompareModuleValues(typeID+number+word+"\x00", c.other)
		if differ != c.want || equal != (name == "compressed") {
			t.Errorf("%s: equal %t, differ %t", name, equal, differ)
		}
	}
}

// TestCompareTopK uses DUMP payloads of RedisBloom 8.8, after TOPK.RESERVE key 2 2 1 0.9 and TOPK.ADD key x x.
func TestCompareTopK(t *testing.T) {
	value := func(address, count string) string {
		return "\x81N\x8aJ\xf96\x0f\x10\x00\x02\x02\x02\x02\x02\x01\x04\xcd\xcc\xcc\xcc\xcc\xcc\xec?" +
			"\x05\x104Ar\x92\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" +
			"\x05\xc3\x1e0\x01\x00\x00\xe0\r\x00\x044Ar\x92\x01 \x1a\b" + address + "\xacVL\x7f\x00\x00" + count +
			" \x0b \x00\x00\x00\x05\x01\x00\x05\x02x\x00\x00"
	}
	for count, same := range map[string]bool{"\x02": true, "\x03": false} {
		equal, differ := rdb.CompareModuleValues(value("\xd8?", "\x02"), value("\xc02", count))
		if equal != same || differ == same {
			t.Errorf("at another address, with count %q: equal %t, differ %t", count, equal, differ)
		}
	}
}
