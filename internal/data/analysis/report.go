package analysis

import (
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/redfleet/redfleet/internal/escape"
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
	// Patterns lists the families of keys. With --depth or --separator, they are the prefixes.
	Patterns []Pattern `json:"patterns"`
	// OtherPatterns is the total of the patterns that are not listed.
	OtherPatterns Usage `json:"other_patterns"`
	// PatternUndercount is the most memory that a pattern may lack because there were too many.
	PatternUndercount int64 `json:"pattern_undercount"`
	// PatternChanges lists the patterns that grew and shrank the most, from the largest gain to the largest loss.
	PatternChanges []PatternChange `json:"pattern_changes"`
}

// Family names the keys of a database that have a pattern.
type Family struct {
	DB int `json:"db"`
	// Pattern has a star for each part that varies. A key counts only for the narrowest pattern that is reported.
	Pattern Name `json:"pattern"`
	// Example is the name of the largest key, up to 256 bytes.
	Example Name `json:"example"`
}

// Pattern counts the keys with a pattern.
type Pattern struct {
	Family
	Usage
	Types []Type `json:"types"`
}

// PatternChange is the change of a pattern between two backups. The additions are negative if it shrank.
type PatternChange struct {
	Family
	AddedKeys   int64 `json:"added_keys"`
	AddedBytes  int64 `json:"added_bytes"`
	BytesBefore int64 `json:"bytes_before"`
}

// Summary describes all keys of a backup.
type Summary struct {
	// Backup is the ID of the backup, or the path of an RDB file.
	Backup string    `json:"backup"`
	At     time.Time `json:"at"`
	Usage
	// Undercount is the most memory that a prefix may lack because there were too many.
	Undercount int64 `json:"undercount"`
	// Partial is set if a type is unknown. The keys that follow it in its shard are not counted.
	Partial bool `json:"partial,omitempty"`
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
	if text := string(n); strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.AppendQuote(nil, text), nil
	}
	return []byte(escape.KeyName(string(n))), nil
}
