package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"unicode/utf16"
)

var (
	bomUTF8    = []byte("\ufeff")
	bomUTF16LE = []byte{0xff, 0xfe}
	bomUTF16BE = []byte{0xfe, 0xff}
	bomUTF32LE = []byte{0xff, 0xfe, 0, 0}
	bomUTF32BE = []byte{0, 0, 0xfe, 0xff}
)

var (
	errUTF32        = errors.New("is encoded in UTF-32; save it as UTF-8")
	errNoBOM        = errors.New("looks like UTF-16 without a byte-order mark, and cannot be decoded reliably; save it as UTF-8")
	errInvalidUTF16 = errors.New("starts as UTF-16 but is not valid UTF-16 throughout; save it as UTF-8")
)

// Text converts b to UTF-8 without a byte-order mark, since Notepad and PowerShell add a mark or
// write UTF-16. Input without a mark is not converted, because its code page is unknown.
func Text(b []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(b, bomUTF8):
		return b[len(bomUTF8):], nil
	case bytes.HasPrefix(b, bomUTF32LE), bytes.HasPrefix(b, bomUTF32BE):
		return nil, errUTF32
	case bytes.HasPrefix(b, bomUTF16LE):
		return fromUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, bomUTF16BE):
		return fromUTF16(b[2:], binary.BigEndian)
	case everySecondIsZero(b):
		return nil, errNoBOM
	}
	return b, nil
}

func fromUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	// Decode replaces an unpaired surrogate, which the round trip detects.
	runes := utf16.Decode(units)
	if len(b)%2 != 0 || !slices.Equal(utf16.Encode(runes), units) {
		return nil, errInvalidUTF16
	}
	return []byte(string(runes)), nil
}

// everySecondIsZero reports whether b looks like UTF-16. It tolerates some characters beyond
// Latin-1, which have no zero byte.
func everySecondIsZero(b []byte) bool {
	if len(b) < 2 || len(b)%2 != 0 {
		return false
	}
	for at := range 2 {
		zeros, others := 0, 0
		for i := 0; i < len(b); i += 2 {
			if b[i+at] == 0 {
				zeros++
			}
			if b[i+1-at] != 0 {
				others++
			}
		}
		if 2*zeros > len(b)/2 && others == len(b)/2 {
			return true
		}
	}
	return false
}
