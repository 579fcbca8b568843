package secret

import (
	"encoding/base64"
	"fmt"
	"slices"

	"filippo.io/age"
)

// Recipients are the public halves of all that it holds, the older one first.
func (k Key) Recipients() []string {
	var out []string
	for _, id := range k.all {
		out = append(out, id.Recipient().String())
	}
	return out
}

// Newest is the last of them, of a key that was loaded or made.
func (k Key) Newest() string { return k.all[len(k.all)-1].Recipient().String() }

// Holds: it opens what is sealed for this public half.
func (k Key) Holds(recipient string) bool { return slices.Contains(k.Recipients(), recipient) }

// For is the key that seals for this public half, where it holds it; else the key as it is.
func (k Key) For(recipient string) Key {
	if i := slices.Index(k.Recipients(), recipient); i >= 0 {
		k.identity = k.all[i]
	}
	return k
}

// Alone is the key without the one that it does not seal for.
func (k Key) Alone() Key {
	k.all = []*age.X25519Identity{k.identity}
	return k
}

// Renewed holds the one that it seals for, and a new one.
func (k Key) Renewed() (Key, error) {
	next, err := GenerateKey()
	k.all = []*age.X25519Identity{k.identity, next.identity}
	return k, err
}

// Reseal gives a sealed password as one for its Recipient, and the nodes that it is Among: the same text where it is
// that already, and nothing for nothing.
func (k Key) Reseal(sealed string) (string, error) {
	file, _ := base64.StdEncoding.DecodeString(sealed) // Open says what is wrong
	if _, err := k.Alone().Open(sealed, ""); err == nil && k.sealedAmong(file) || sealed == "" {
		return sealed, nil
	}
	password, err := k.Open(sealed, "another key")
	if err != nil {
		return "", fmt.Errorf("seal it anew: %w", err)
	}
	to, err := k.recipients()
	if err != nil {
		return "", err
	}
	return sealTo("", password, to...)
}
