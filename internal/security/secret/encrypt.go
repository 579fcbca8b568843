package secret

import (
	"bytes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"golang.org/x/crypto/chacha20poly1305"
)

// ErrWrongKey indicates that the secret was encrypted for another key.
var ErrWrongKey = errors.New("encrypted with another fleet key")

// ErrDamaged indicates that the ciphertext is corrupt.
var ErrDamaged = errors.New("the encrypted secret is damaged")

// Encrypt encrypts a password for recipient and returns a base64-encoded age file.
func Encrypt(recipient string, password Password) (string, error) {
	return encryptWithPrefix(recipient, "", password)
}

// EncryptForGroup is like Encrypt, but binds the password to a group, for callers who may manage only that
// group. Without the binding, they could submit another group's ciphertext and read its password on
// their own servers. See Key.EncryptAgain.
func EncryptForGroup(recipient, group string, password Password) (string, error) {
	return encryptWithPrefix(recipient, groupPrefix(group), password)
}

// groupPrefix returns a group-specific prefix that no valid password starts with.
func groupPrefix(group string) string { return "for " + group + "\n" }

// EncryptAgain checks that sealed came from EncryptForGroup for group, and re-encrypts it with Encrypt.
func (k Key) EncryptAgain(sealed, recipient, group string) (string, error) {
	password, err := k.decryptWithPrefix(sealed, recipient, groupPrefix(group))
	if err != nil {
		return "", err
	}
	return Encrypt(recipient, password)
}

func encryptWithPrefix(recipient, mark string, password Password) (string, error) {
	to, err := age.ParseX25519Recipient(recipient)
	if err != nil {
		return "", fmt.Errorf("encrypting a password: recipient %q is not an age public key", recipient)
	}
	return encryptTo(mark, password, to)
}

func encryptTo(mark string, password Password, to ...age.Recipient) (string, error) {
	if err := password.Validate(); err != nil && !password.IsHashed() {
		return "", fmt.Errorf("encrypting a password: %w", err)
	}
	var out bytes.Buffer
	w, err := age.Encrypt(&out, to...)
	if err != nil {
		return "", fmt.Errorf("encrypting a password: %w", err)
	}
	if _, err := io.WriteString(w, mark+password.Reveal()); err != nil {
		return "", fmt.Errorf("encrypting a password: %w", err)
	}
	if err := w.Close(); err != nil {
		return "", fmt.Errorf("encrypting a password: %w", err)
	}
	return base64.StdEncoding.EncodeToString(out.Bytes()), nil
}

// Decrypt decrypts the result of Encrypt. It returns ErrWrongKey or ErrDamaged if decryption fails.
// recipient is the public key named in the record, and is used only in errors.
func (k Key) Decrypt(sealed, recipient string) (Password, error) {
	return k.decryptWithPrefix(sealed, recipient, "")
}

func (k Key) decryptWithPrefix(sealed, recipient, mark string) (Password, error) {
	if k.identity == nil {
		return Password{}, fmt.Errorf("decrypting a secret: %w", ErrNoKey)
	}
	file, err := base64.StdEncoding.DecodeString(sealed)
	if err != nil {
		return Password{}, fmt.Errorf("decrypting a secret: %w: invalid base64", ErrDamaged)
	}
	var identities []age.Identity
	for _, id := range k.all {
		identities = append(identities, id)
	}
	r, err := age.Decrypt(bytes.NewReader(file), identities...)
	if noMatch := (*age.NoIdentityMatchError)(nil); errors.As(err, &noMatch) {
		return Password{}, fmt.Errorf("decrypting a secret: %w: it was encrypted for %s, but the local key is %s",
			ErrWrongKey, recipient, strings.Join(k.Recipients(), " and "))
	}
	if err != nil {
		// Discard age's error, which may quote the input.
		return Password{}, fmt.Errorf("decrypting a secret: %w: not an age file, or truncated", ErrDamaged)
	}
	text, err := io.ReadAll(io.LimitReader(r, int64(len(mark))+MaxLength+1))
	if err != nil {
		return Password{}, fmt.Errorf("decrypting a secret: %w: its content was modified or truncated", ErrDamaged)
	}
	word, marked := strings.CutPrefix(string(text), mark)
	if !marked {
		return Password{}, errors.New("decrypting a secret: it was not encrypted for this group")
	}
	if hashed := (Password{text: &word}); mark == "" && hashed.IsHashed() {
		return hashed, nil
	}
	p, err := NewPassword(word)
	if err != nil {
		return Password{}, fmt.Errorf("decrypting a secret: %w: %w", ErrDamaged, err)
	}
	return p, nil
}

// EncryptSuccessor encrypts the new password of a user for the proxies of its group. Decrypting takes both the password of
// the proxy user and the user's old password, so a proxy learns it only for users whose clients it serves.
func EncryptSuccessor(next Password, proxy, old string) string {
	return EncryptShared([]byte(next.Reveal()), proxy, successorOf+old)
}

const successorOf = "successor of "

// DecryptSuccessor decrypts the result of EncryptSuccessor. ok is false if either password is wrong.
func DecryptSuccessor(sealed, proxy, old string) (next string, ok bool) {
	plain, ok := DecryptShared(sealed, proxy, successorOf+old)
	if !ok { // of an adopted user's old password, the sender has only the hash
		plain, ok = DecryptShared(sealed, proxy, successorOf+Hashed(Hash(old)).Reveal())
	}
	return string(plain), ok
}

// EncryptShared encrypts a message for everyone who knows both password and purpose.
func EncryptShared(plain []byte, password, purpose string) string {
	nonce := make([]byte, chacha20poly1305.NonceSizeX)
	_, _ = rand.Read(nonce) // it never fails
	return base64.StdEncoding.EncodeToString(sharedCipher(password, purpose).Seal(nonce, nonce, plain, nil))
}

// DecryptShared decrypts the result of EncryptShared. ok is false if the password or purpose is wrong.
func DecryptShared(sealed, password, purpose string) (plain []byte, ok bool) {
	raw, _ := base64.StdEncoding.DecodeString(sealed) // corrupt input fails below
	var nonce [chacha20poly1305.NonceSizeX]byte
	n := copy(nonce[:], raw)
	plain, err := sharedCipher(password, purpose).Open(nil, nonce[:], raw[n:], nil)
	return plain, err == nil
}

func sharedCipher(password, purpose string) cipher.AEAD {
	mac := hmac.New(sha256.New, []byte(password))
	mac.Write([]byte(purpose))
	aead, _ := chacha20poly1305.NewX(mac.Sum(nil)) // fails only for a wrong key length
	return aead
}
