package secret

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// hashedPrefix marks a Password that stands for the hashes of an adopted ACL user's passwords. In this form they are
// encrypted, rotated and recovered like any password. No valid password has a space, so none is mistaken for it.
const hashedPrefix = "redfleet hashed:"

// MaxHashes is how many hashes fit in a Password.
const MaxHashes = (MaxLength - len(hashedPrefix)) / (2*sha256.Size + 1)

var hashedForm = regexp.MustCompile(`^` + hashedPrefix + `(#[0-9a-f]{64})*$`)

// Hash returns the ACL rule that adds a password by its hash, as ACL LIST shows it.
func Hash(password string) string { return fmt.Sprintf("#%x", sha256.Sum256([]byte(password))) }

// Hashed returns the Password that stands for up to MaxHashes results of Hash. With none, the user cannot log in.
func Hashed(hashes ...string) Password {
	text := hashedPrefix + strings.Join(slices.Sorted(slices.Values(hashes)), "")
	return Password{text: &text}
}

// IsHashed reports whether p comes from Hashed, and so cannot be used to log in.
func (p Password) IsHashed() bool { return hashedForm.MatchString(p.Reveal()) }

// Hashes returns the ACL rules that make a user accept p, or the passwords that p stands for.
func (p Password) Hashes() (rules []string) {
	if !p.IsHashed() {
		return []string{Hash(p.Reveal())}
	}
	for _, hash := range strings.Split(p.Reveal(), "#")[1:] {
		rules = append(rules, "#"+hash)
	}
	return rules
}

// Split returns a Password for each password that p stands for.
func (p Password) Split() (each []Password) {
	if !p.IsHashed() {
		return []Password{p}
	}
	for _, hash := range p.Hashes() {
		each = append(each, Hashed(hash))
	}
	return each
}
