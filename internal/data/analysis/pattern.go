package analysis

import "bytes"

// anyName is the widest pattern.
const anyName = "*"

// The kinds of characters in a word.
const (
	digit = 1 << iota
	lower
	upper
	notHex
)

// kinds has the kind of each byte, or 0 for one that separates words.
var kinds = func() (all [256]uint8) {
	for c := range byte(10) {
		all['0'+c] = digit
	}
	for c := range byte(26) {
		if all['a'+c], all['A'+c] = lower, upper; c >= 6 {
			all['a'+c], all['A'+c] = lower|notHex, upper|notHex
		}
	}
	return all
}()

// appendPattern appends name with a star in place of each ID. IDs joined by punctuation other than a colon, such as the
// parts of a UUID, a date or an IP address, become one star.
func appendPattern(out []byte, name string) []byte {
	afterID := -2 // the index that follows the last ID
	for at := 0; at < len(name); {
		start, has := at, uint8(0)
		for ; at < len(name) && kinds[name[at]] != 0; at++ {
			has |= kinds[name[at]]
		}
		if at == start {
			out, at = append(out, name[at]), at+1
			continue
		}
		word := name[start:at]
		kept := literalLength(word, has)
		joined := afterID == start-1 && (name[afterID] == '-' || name[afterID] == '.' || name[afterID] == '_')
		switch {
		case start == 1 && name[0] == ':' && len(word) == 1: // the version in Django's cache keys
			out = append(out, word...)
		case joined && (kept == 0 || has&notHex == 0 && len(word) == 4):
			out, afterID = out[:len(out)-1], at
		case kept < len(word):
			out, afterID = append(append(out, word[:kept]...), '*'), at
		default:
			out = append(out, word...)
		}
	}
	return out
}

// literalLength returns how much of a word comes before an ID. has holds the kinds of its characters.
func literalLength(word string, has uint8) int {
	const shortID, hexID, longID, token = 6, 8, 16, 32
	switch {
	case len(word) >= token, has&notHex == 0 && (has&digit != 0 || len(word) >= hexID):
		return 0
	case has&digit == 0:
		return len(word)
	}
	letters := 0
	for kinds[word[letters]] != digit {
		letters++
	}
	for i := letters; i < len(word); i++ {
		if kinds[word[i]] == digit {
			continue
		}
		if len(word) < shortID { // such as i18n
			return len(word)
		}
		return 0
	}
	if letters >= longID {
		return 0
	}
	return letters // such as user42
}

// appendWider appends a pattern that also matches the names around those of pattern. It first gives up the text of a
// hash tag, then all but two parts, then all but one, and ends with anyName.
func appendWider(out, pattern []byte) []byte {
	if open := bytes.IndexByte(pattern, '{') + 1; open > 0 {
		if length := bytes.IndexByte(pattern[open:], '}'); length > 0 && string(pattern[open:open+length]) != anyName {
			return append(append(append(out, pattern[:open]...), '*'), pattern[open+length:]...)
		}
	}
	start := 0 // a part begins with the first letter, after any version or ID
	for start < len(pattern) && kinds[pattern[start]] <= digit {
		start++
	}
	hasColon := bytes.IndexByte(pattern[start:], ':') >= 0
	end, parts := 0, 0
	body := bytes.TrimSuffix(pattern, []byte(anyName))
	for i := start; i < len(body)-1 && parts < 2; i++ {
		if c := body[i]; c == ':' || !hasColon && (c == '-' || c == '_' || c == '.' || c == '/') {
			end, parts = i+1, parts+1
		}
	}
	return append(append(out, pattern[:end]...), '*')
}
