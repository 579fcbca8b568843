package secret

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"filippo.io/age"
)

// With also opens what is sealed for the other key, and seals as it did.
func (k Key) With(other Key) Key {
	k.all = slices.Concat(other.all, k.all)
	return k
}

// Sealing writes an age file of any length, which Close ends.
func (k Key) Sealing(w io.Writer) (io.WriteCloser, error) {
	if k.identity == nil {
		return nil, ErrNoKey
	}
	return age.Encrypt(w, k.identity.Recipient())
}

// Opening reads what Sealing wrote. A file that was changed or cut gives an error in the place of its end.
func (k Key) Opening(r io.Reader) (io.Reader, error) {
	var identities []age.Identity
	for _, id := range k.all {
		identities = append(identities, id)
	}
	opened, err := age.Decrypt(r, identities...)
	if err != nil {
		return nil, fmt.Errorf("%w: no age file for this key", ErrDamaged) // age's own text may repeat what it was given
	}
	return opened, nil
}

// Sign shows that who wrote a text under this name had the key. Sealing does not: its public half is enough for that.
func (k Key) Sign(name string, text []byte) string {
	if k.identity == nil {
		return ""
	}
	mac := hmac.New(sha256.New, []byte("redfleet signature "+k.identity.String()))
	mac.Write([]byte(name + "\n"))
	mac.Write(text)
	return hex.EncodeToString(mac.Sum(nil))
}

// Signed tells whether the key of this public half gave that signature.
func (k Key) Signed(recipient, name string, text []byte, signature string) bool {
	return k.Holds(recipient) && hmac.Equal([]byte(k.For(recipient).Sign(name, text)), []byte(signature))
}
