package rdb_test

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestExtract(t *testing.T) {
	const size = 6 << 20 // such a key is read in pieces
	large := func(name string) string {
		return "\xfd\x02\x00\x00\x00\x00\x01" + name + "\x80" + string(binary.BigEndian.AppendUint32(nil, size)) + strings.Repeat("x", size)
	}
	const (
		created, memory, offset = "\xfa\x05ctime\xc0\x01", "\xfa\x08used-mem\xc0\x01", "\xfa\x0brepl-offset\xc0\x01"
		function, db, hint      = "\xf5\x01f", "\xfe\x02", "\xfb\x04\x02"
		taken, stays, changed   = "\x00\x01t\x01v", "\x00\x01s\x01v", "\xfe\x02\x00\x01s\x01w"
	)
	file := sealed(created + memory + offset + function + db + hint + large("T") + stays + large("S") + taken)
	var out, rest strings.Builder
	e, err := rdb.StartExtract(strings.NewReader(file), func(name string) bool { return strings.EqualFold(name, "s") }, &out, &rest)
	errtest.Must(t, err)
	if want := "REDIS0009" + created + offset + function + db + stays + large("S") + "\xff" + strings.Repeat("\x00", 8); rest.String() != want {
		t.Errorf("the rest is %.100q", rest.String())
	}
	newer := "REDIS0010" + sealed(changed)[len("REDIS0009"):]
	if err := e.Finish(strings.NewReader(newer), int64(len(newer))); err == nil {
		t.Error("a file of another version was added")
	}
	errtest.Must(t, e.Finish(strings.NewReader(sealed(changed)), int64(len(sealed(changed)))))
	if out.String() != sealed(created+memory+db+hint+large("T")+taken+changed) || e.Keys != 2 || e.Expiring != 1 {
		t.Errorf("%d keys, %d with an expiry, in %.100q", e.Keys, e.Expiring, out.String())
	}
}

func TestExtractRefuses(t *testing.T) {
	good := sealed(oldRecords)
	for name, file := range map[string]string{
		"a wrong checksum":       good[:len(good)-1] + "x",
		"a module's global data": sealed("\xf7\x01\x02\x01\x00" + oldRecords),
	} {
		var out, rest strings.Builder
		if _, err := rdb.StartExtract(strings.NewReader(file), func(string) bool { return false }, &out, &rest); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
