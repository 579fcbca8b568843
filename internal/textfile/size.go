package textfile

import (
	"fmt"
	"strings"
)

// Shorten cuts the middle out of a message that is longer than 2,000 bytes, as one that repeats oversized input is.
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
