package secret

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Proof returns a credential for the API of a fleet. It shows that its holder has k, and reveals nothing about k. It has
// one part for each key, so that it is valid at a coordinator that has either key of a rotation.
func (k Key) Proof(fleet string) string { return strings.Join(k.proofs(fleet), ".") }

// Accepts reports whether proof was derived from one of the keys in k.
func (k Key) Accepts(fleet, proof string) bool {
	for _, want := range k.proofs(fleet) {
		for _, given := range strings.SplitN(proof, ".", 2) {
			if hmac.Equal([]byte(given), []byte(want)) {
				return true
			}
		}
	}
	return false
}

func (k Key) proofs(fleet string) (all []string) {
	for _, id := range k.all {
		mac := hmac.New(sha256.New, []byte("redfleet key proof "+id.String()))
		mac.Write([]byte(fleet))
		all = append(all, hex.EncodeToString(mac.Sum(nil)[:16]))
	}
	return all
}
