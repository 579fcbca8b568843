package analysis

import (
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Report is the JSON of `backup analyze`. Memory is in bytes, and lists are sorted largest first.
type Report struct {
	Summary
	Types    []Type   `json:"types"`
	Prefixes []Prefix `json:"prefixes"`
	// Other is the total of the prefixes that are not listed.
	Other   Usage `json:"other"`
	Largest []Key `json:"largest"`
	// Since is the earlier backup. Growth lists the prefixes that use more memory than in Since.
	Since  *Summary `json:"since,omitempty"`
	Growth []Growth `json:"growth"`
}

// Summary describes all keys of a backup.
type Summary struct {
	Backup string    `json:"backup"`
	At     time.Time `json:"at"`
	Usage
	// Undercount is the most memory that a prefix may lack because there were too many.
	Undercount int64 `json:"undercount"`
}

// Usage counts keys and their memory.
type Usage struct {
	Keys          int64 `json:"keys"`
	Bytes         int64 `json:"bytes"`
	NoExpiryKeys  int64 `json:"no_expiry_keys"`
	NoExpiryBytes int64 `json:"no_expiry_bytes"`
}

// add adds other to u, or subtracts it if sign is -1.
func (u *Usage) add(other Usage, sign int64) {
	u.Keys, u.NoExpiryKeys = u.Keys+sign*other.Keys, u.NoExpiryKeys+sign*other.NoExpiryKeys
	u.Bytes, u.NoExpiryBytes = u.Bytes+sign*other.Bytes, u.NoExpiryBytes+sign*other.NoExpiryBytes
}

// Type counts the keys of a type.
type Type struct {
	Type string `json:"type"`
	Usage
}

// Scope is a key prefix in a database.
type Scope struct {
	DB int `json:"db"`
	// Prefix is empty for keys without the separator.
	Prefix Name `json:"prefix"`
}

// Prefix counts the keys with a prefix.
type Prefix struct {
	Scope
	Usage
	Types []Type `json:"types"`

	// missed is the most memory that was counted for this prefix and then dropped.
	missed int64
}

// Key is a single key.
type Key struct {
	DB      int    `json:"db"`
	Name    Name   `json:"name"`
	Type    string `json:"type"`
	Bytes   int64  `json:"bytes"`
	Expires bool   `json:"expires"`
}

// Growth is the change of a prefix between two backups.
type Growth struct {
	Scope
	AddedKeys   int64 `json:"added_keys"`
	AddedBytes  int64 `json:"added_bytes"`
	BytesBefore int64 `json:"bytes_before"`
}

// Name is a key name or a prefix, which can have any bytes.
type Name string

// MarshalText quotes and escapes a name that is not printable, since JSON would replace or pass on such bytes.
func (n Name) MarshalText() ([]byte, error) {
	if text := string(n); !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.AppendQuote(nil, text), nil
	}
	return []byte(n), nil
}
