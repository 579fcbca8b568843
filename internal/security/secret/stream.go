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

// With returns a copy of k that can also decrypt with other. Encryption is unchanged.
func (k Key) With(other Key) Key {
	k.all = slices.Concat(other.all, k.all)
	return k
}

// EncryptingWriter returns a writer that encrypts to w. Close completes the age file.
func (k Key) EncryptingWriter(w io.Writer) (io.WriteCloser, error) {
	if k.identity == nil {
		return nil, ErrNoKey
	}
	return age.Encrypt(w, k.identity.Recipient())
}

// DecryptingReader decrypts a stream written by EncryptingWriter. If it is modified or truncated, the reader returns
// an error instead of io.EOF.
func (k Key) DecryptingReader(r io.Reader) (io.Reader, error) {
	var identities []age.Identity
	for _, id := range k.all {
		identities = append(identities, id)
	}
	opened, err := age.Decrypt(r, identities...)
	if err != nil {
		return nil, fmt.Errorf("%w: not an age file for this key", ErrDamaged) // age's error may quote the input
	}
	return opened, nil
}

// Sign returns an HMAC of name and text. Unlike encryption, it proves that the writer had the
// private key.
func (k Key) Sign(name string, text []byte) string {
	if k.identity == nil {
		return ""
	}
	mac := hmac.New(sha256.New, []byte("redfleet signature "+k.identity.String()))
	mac.Write([]byte(name + "\n"))
	mac.Write(text)
	return hex.EncodeToString(mac.Sum(nil))
}

// Signed reports whether signature was created with recipient's private key.
func (k Key) Signed(recipient, name string, text []byte, signature string) bool {
	return k.Holds(recipient) && hmac.Equal([]byte(k.For(recipient).Sign(name, text)), []byte(signature))
}
