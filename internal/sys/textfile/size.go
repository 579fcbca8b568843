package textfile

import (
	"fmt"
	"strings"
)

// Shorten elides the middle of a message over 2,000 bytes, which may quote oversized input.
func Shorten(message string) string {
	const kept = 1000
	if len(message) <= 2*kept {
		return message
	}
	return strings.ToValidUTF8(fmt.Sprintf("%s…(%d more bytes)…%s", message[:kept], len(message)-2*kept, message[len(message)-kept:]), "")
}

// CountJSONValues estimates how many values a JSON text has without decoding it: decoding takes far more memory than the text.
func CountJSONValues(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == ',' || c == '[' || c == '{'):
			n++
		}
	}
	return n
}
