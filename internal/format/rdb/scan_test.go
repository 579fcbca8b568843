package rdb_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

func sealed(body string) string {
	b := []byte("REDIS0009" + body + "\xff")
	return string(binary.LittleEndian.AppendUint64(b, rdb.Checksum(0, rdb.NewCRCTable(), b)))
}

// scanned returns a description of the keys, and the records joined.
func scanned(file string) (keys []string, raw string, err error) {
	err = rdb.Scan(strings.NewReader(file), func(r *rdb.Record) error {
		if raw += r.Raw; r.IsKey {
			text, _ := rdb.ShortString(r.Type, r.Value, 20)
			keys = append(keys, fmt.Sprint(r.DB, " ", r.Name, " ", r.Expires, " ", len(r.Value), " ", text))
		}
		return nil
	})
	return keys, raw, err
}

// oldRecords has what current engines do not write by default: an expiry in seconds, access data and scores as text.
const oldRecords = "\xfe\x03" + "\xfd\x02\x00\x00\x00\xf8\x41\x00\x00\xc0\xff\xc1\x00\x80" +
	"\xf9\x07\x03\x01z\x02\x01a\x031.5\x01b\xfe"

func TestScanAcrossReads(t *testing.T) {
	const chunk, hints = 1 << 20, "\xfa\x08used-mem\xc0\x01\xfb\x02\x01"
	for short := range len(oldRecords) + 12 { // the first read ends at each byte of the records and the trailer
		length := chunk - short - len("REDIS0009"+hints) - 8
		padding := "\x00\x01p\x80" + string(binary.BigEndian.AppendUint32(nil, uint32(length))) + strings.Repeat("x", length)
		keys, raw, err := scanned(sealed(hints + padding + oldRecords))
		if want := fmt.Sprintf("[0 p 0 %d  3 -1 2000 3 -32768 3 z 0 10 ]", length+5); err != nil || fmt.Sprint(keys) != want {
			t.Fatalf("%d: got %s, %v; want %s", short, keys, err, want)
		}
		if raw != "REDIS0009"+padding+oldRecords+"\xff\x00\x00\x00\x00\x00\x00\x00\x00" {
			t.Fatalf("%d: the records do not add up to the file without its hints", short)
		}
	}
}

func TestScanDividesLargeKeys(t *testing.T) {
	const size = 6 << 20
	length := func(n int) string { return "\x80" + string(binary.BigEndian.AppendUint32(nil, uint32(n))) }
	element := "\x41\x01" + strings.Repeat("e", 257)
	for name, large := range map[string]string{
		"one string":    "\xfd\x02\x00\x00\x00\x00\x01s" + length(size) + strings.Repeat("x", size),
		"many elements": "\x01\x01l" + length(size/len(element)) + strings.Repeat(element, size/len(element)),
	} {
		body := "\xfe\x02" + large + "\x00\x01k\x01v"
		keys, raw, err := scanned(sealed(body))
		if err != nil || fmt.Sprint(keys) != "[2 k 0 2 v]" || raw != "REDIS0009"+body+"\xff"+strings.Repeat("\x00", 8) {
			t.Errorf("%s: %.100q, %v; the records have %d bytes", name, keys, err, len(raw))
		}
		if _, _, err := scanned(sealed(body)[:size-1000]); err == nil {
			t.Errorf("%s, truncated: no error", name)
		}
	}
}

func TestScanRefuses(t *testing.T) {
	good := sealed(oldRecords)
	files := map[string]string{
		"commands after it": good + "*1\r\n$4\r\nPING\r\n", "no checksum": good[:len(good)-8] + strings.Repeat("\x00", 8),
		"a module's value": sealed("\x07\x01k\x01x"), "field expiry": sealed("\x18\x01k\x01x"),
		"an endless list": sealed("\x01\x01k\x81\xff\xff\xff\xff\xff\xff\xff\xff"),
	}
	for i := range len(good) {
		files[fmt.Sprint("truncated at ", i)] = good[:i]
		files[fmt.Sprint("changed at ", i)] = good[:i] + string([]byte{good[i] ^ 0x81}) + good[i+1:]
	}
	for name, file := range files {
		if _, _, err := scanned(file); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestScanEstimatesMemory(t *testing.T) {
	const compressed, set = "\x00\x01c\xc3\x01\x80\x00\x0f\x42\x40x", "\x02\x01s\x03\x01a\x01b\xc0\x07"
	var sizes []int64
	err := rdb.Scan(strings.NewReader(sealed(compressed+set)), func(r *rdb.Record) error {
		if r.IsKey {
			sizes = append(sizes, r.Size)
		}
		return nil
	})
	if err != nil || fmt.Sprint(sizes) != "[1000129 259]" {
		t.Error(sizes, err)
	}
}
