package textfile

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

// inUTF16 encodes text as UTF-16, optionally with a byte order mark.
func inUTF16(text string, order binary.AppendByteOrder, mark bool) string {
	if mark {
		text = "\ufeff" + text
	}
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

func TestText(t *testing.T) {
	t.Parallel()
	const text = "name = \"café 😀\"\r\n"
	for _, c := range []struct{ name, saved, want, problem string }{
		{"as it is", text, text, ""},
		{"nothing", "", "", ""},
		{"a mark alone", "\ufeff", "", ""},
		{"UTF-8 with a mark", "\ufeff" + text, text, ""},
		{"UTF-16, the lower byte first", inUTF16(text, binary.LittleEndian, true), text, ""},
		{"UTF-16, the higher byte first", inUTF16(text, binary.BigEndian, true), text, ""},
		{"UTF-16 without its mark", inUTF16("name", binary.LittleEndian, false), "", "byte-order mark"},
		{"the same with a dash in a comment", inUTF16("a = 1 # für – u\u0308\n", binary.LittleEndian, false), "", "byte-order mark"},
		{"the same the other way round", inUTF16("name", binary.BigEndian, false), "", "byte-order mark"},
		{"UTF-16 that is cut", inUTF16(text, binary.LittleEndian, true)[:7], "", "not valid UTF-16"},
		{"UTF-16 with half a sign", "\xff\xfe\x3d\xd8", "", "not valid UTF-16"},
		{"UTF-32", "\xff\xfe\x00\x00a\x00\x00\x00", "", "UTF-32"},
		{"a code page, which has no mark", "caf\xe9", "caf\xe9", ""},
		{"UTF-32, the higher byte first", "\x00\x00\xfe\xff\x00\x00\x00a", "", "UTF-32"},
		{"a code page after a mark", "\ufeffcaf\xe9", "caf\xe9", ""},
		{"a replacement character in UTF-8", "\ufeffa\ufffd", "a\ufffd", ""},
		{"DER", "\x30\x82\x01\x00\x00\xff", "\x30\x82\x01\x00\x00\xff", ""},
	} {
		got, err := Text([]byte(c.saved))
		switch {
		case c.problem == "" && (err != nil || string(got) != c.want):
			t.Errorf("%s: %q, %v; want %q", c.name, got, err, c.want)
		case c.problem != "" && (err == nil || !strings.Contains(err.Error(), c.problem)):
			t.Errorf("%s: %q, %v; want an error containing %q", c.name, got, err, c.problem)
		}
	}
}
