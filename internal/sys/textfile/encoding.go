package textfile

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var (
	errZeroByte     = errors.New("has a zero byte, so it is damaged, UTF-32, or UTF-16 without a byte-order mark; save it as UTF-8")
	errInvalidUTF16 = errors.New("starts as UTF-16 but is not valid UTF-16 throughout; save it as UTF-8")
)

// Text converts b to UTF-8 without a byte-order mark, since Notepad and PowerShell add a mark or write UTF-16. Input
// without a mark is not converted: its code page is unknown, or it is binary, like a certificate in DER form.
func Text(b []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	converted := !bytes.HasSuffix(b, text)
	switch {
	case bytes.IndexByte(text[:min(2, len(text))], 0) >= 0:
		return nil, errZeroByte
	case err != nil, converted && bytes.ContainsRune(text, utf8.RuneError): // the decoder replaces what is invalid
		return nil, errInvalidUTF16
	}
	return text, nil
}
