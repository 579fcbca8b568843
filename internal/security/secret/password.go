// Package secret generates and reads passwords and the fleet key. It encrypts passwords with age so
// that Consul never stores them as plaintext (promise secrets-stay-secret).
package secret

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"unicode"
	"unicode/utf8"
)

const redacted = "[redacted]"

// Password is a password that prints and encodes as "[redacted]". Only Reveal returns the
// plaintext.
type Password struct {
	// text is a pointer because fmt bypasses the methods of a Password in another struct's
	// unexported field. It then prints only an address.
	text *string
}

// NewPassword validates text and returns it as a Password.
func NewPassword(text string) (Password, error) {
	p := Password{text: &text}
	if err := p.Validate(); err != nil {
		return Password{}, err
	}
	return p, nil
}

// Reveal returns the plaintext, for AUTH or a configuration file with mode 0600.
func (p Password) Reveal() string {
	if p.text == nil {
		return ""
	}
	return *p.text
}

// IsZero reports whether the password is empty.
func (p Password) IsZero() bool { return p.Reveal() == "" }

// Equal compares two passwords in constant time.
func (p Password) Equal(q Password) bool {
	return subtle.ConstantTimeCompare([]byte(p.Reveal()), []byte(q.Reveal())) == 1
}

// String redacts the password.
func (Password) String() string { return redacted }

// GoString redacts the password in %#v.
func (Password) GoString() string { return redacted }

// Format redacts the password in all fmt output.
func (Password) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, redacted) }

// MarshalJSON redacts the password in JSON.
func (Password) MarshalJSON() ([]byte, error) { return []byte(`"` + redacted + `"`), nil }

// MarshalText redacts the password in TOML and map keys.
func (Password) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// LogValue redacts the password in log/slog.
func (Password) LogValue() slog.Value { return slog.StringValue(redacted) }

// MaxLength is the maximum password length in bytes. It matches Redis's CONFIG_AUTHPASS_MAX_LEN.
const MaxLength = 512

// errPassword is the prefix of every validation error.
var errPassword = errors.New("password")

// Validate checks that the password is safe in every file and command: 1 to 512 bytes of printable
// ASCII without spaces, quotes or backslashes. Sentinel writes auth-pass back to its file unquoted
// (sentinel.c, rewriteConfigSentinelOption). The error never includes the password.
func (p Password) Validate() error {
	text := p.Reveal()
	switch n := len(text); {
	case n == 0:
		return fmt.Errorf("%w is empty", errPassword)
	case n > MaxLength:
		return fmt.Errorf("%w has %d bytes; the limit is %d", errPassword, n, MaxLength)
	}
	for i := range len(text) {
		switch c := text[i]; {
		case c < 0x20 || c == 0x7f:
			return fmt.Errorf("%w contains a control character at byte %d", errPassword, i+1)
		case c > 0x7f:
			if r, _ := utf8.DecodeRuneInString(text[i:]); r != utf8.RuneError && !unicode.IsPrint(r) {
				return fmt.Errorf("%w contains an invisible character (%U) at byte %d, possibly from copy and paste; remove it", errPassword, r, i+1)
			}
			return fmt.Errorf("%w contains a non-ASCII character at byte %d", errPassword, i+1)
		case c == ' ', c == '"', c == '\'', c == '\\':
			return fmt.Errorf("%w contains a space, a quote or a backslash at byte %d", errPassword, i+1)
		}
	}
	return nil
}

// passwordLength letters and digits carry 238 bits of entropy.
const passwordLength = 40

const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

// GeneratePassword returns 40 uniformly random letters and digits. Outside tests, random is
// crypto/rand.Reader.
func GeneratePassword(random io.Reader) (Password, error) {
	// Discard bytes at or above the largest multiple of 62 to avoid modulo bias.
	const limit = 256 / len(alphabet) * len(alphabet)
	text := make([]byte, 0, passwordLength)
	var b [passwordLength]byte
	for len(text) < passwordLength {
		if _, err := io.ReadFull(random, b[:]); err != nil {
			return Password{}, fmt.Errorf("read random bytes: %w", err)
		}
		for _, c := range b {
			if int(c) < limit && len(text) < passwordLength {
				text = append(text, alphabet[int(c)%len(alphabet)])
			}
		}
	}
	return NewPassword(string(text))
}
