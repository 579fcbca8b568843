package secret

import (
	"encoding/base64"
	"fmt"
	"slices"

	"filippo.io/age"
)

// Recipients returns all public keys of k, oldest first.
func (k Key) Recipients() []string {
	var out []string
	for _, id := range k.all {
		out = append(out, id.Recipient().String())
	}
	return out
}

// Newest returns the newest public key. k must not be the zero Key.
func (k Key) Newest() string { return k.all[len(k.all)-1].Recipient().String() }

// Holds reports whether k contains the private key for recipient.
func (k Key) Holds(recipient string) bool { return slices.Contains(k.Recipients(), recipient) }

// For returns a copy of k that encrypts for recipient, or k itself if it lacks that key.
func (k Key) For(recipient string) Key {
	if i := slices.Index(k.Recipients(), recipient); i >= 0 {
		k.identity = k.all[i]
	}
	return k
}

// Alone returns a copy of k with only the key used for encryption.
func (k Key) Alone() Key {
	k.all = []*age.X25519Identity{k.identity}
	return k
}

// Renewed returns a Key with the current encryption key and a newly generated key.
func (k Key) Renewed() (Key, error) {
	next, err := GenerateKey()
	k.all = []*age.X25519Identity{k.identity, next.identity}
	return k, err
}

// Reencrypt re-encrypts a password for Recipient and the nodes set by ForNodes. It returns sealed
// unchanged if it is empty or already has those recipients.
func (k Key) Reencrypt(sealed string) (string, error) {
	file, _ := base64.StdEncoding.DecodeString(sealed) // Decrypt reports the error
	if _, err := k.Alone().Decrypt(sealed, ""); err == nil && k.encryptedForNodes(file) || sealed == "" {
		return sealed, nil
	}
	password, err := k.Decrypt(sealed, "another key")
	if err != nil {
		return "", fmt.Errorf("re-encrypting: %w", err)
	}
	to, err := k.recipients()
	if err != nil {
		return "", err
	}
	return encryptTo("", password, to...)
}
