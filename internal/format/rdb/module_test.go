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

func TestModuleValuesDiffer(t *testing.T) {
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
		if got := rdb.ModuleValuesDiffer(typeID+number+word+"\x00", c.other); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
