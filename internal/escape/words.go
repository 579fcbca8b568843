// Package escape keeps text that users and their applications chose from being interpreted or altered by a terminal, a
// shell or a JSON encoder.
package escape

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// plainWord excludes a leading =, which zsh expands.
var plainWord = regexp.MustCompile(`^[\w/.:@%+,-][\w/.:@%+,=-]*$`)

// Shell joins words for a command that a user can paste into a shell, and quotes those that need it. A word with control
// characters gets the form $'…', because the command would otherwise change when it is printed.
func Shell(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		switch {
		case plainWord.MatchString(word):
			quoted[i] = word
		case utf8.ValidString(word) && !strings.ContainsFunc(word, IsControl):
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		default:
			quoted[i] = "$'" + octal(word) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// octal escapes each byte that is not literal within $'…'. Shells differ in how many digits they read after \x.
func octal(word string) string {
	var b strings.Builder
	for _, c := range []byte(word) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			fmt.Fprintf(&b, `\%03o`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// KeyName returns a key name in a form whose bytes survive JSON, which replaces invalid UTF-8. Such a name is quoted
// with escapes, as in "user:\xff". So is a name that could be mistaken for that form.
func KeyName(name string) string {
	looksQuoted := strings.HasPrefix(name, `"`) && strings.HasSuffix(name, `"`) && strings.Contains(name, `\x`)
	if looksQuoted || !utf8.ValidString(name) {
		return strconv.Quote(name)
	}
	return name
}

// IsControl reports whether r is a control character, including those that reorder text or separate lines.
func IsControl(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}
