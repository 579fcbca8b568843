package secret

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"

	"golang.org/x/crypto/chacha20poly1305"
)

// SealSuccessor encrypts the new password of a user for the proxies of its group. Decrypting takes both the password of
// the proxy user and the user's old password, so a proxy learns it only for users whose clients it serves.
func SealSuccessor(next Password, proxy, old string) string {
	nonce := make([]byte, chacha20poly1305.NonceSizeX)
	_, _ = rand.Read(nonce) // it never fails
	return base64.StdEncoding.EncodeToString(successorCipher(proxy, old).Seal(nonce, nonce, []byte(next.Reveal()), nil))
}

// OpenSuccessor decrypts the result of SealSuccessor. ok is false if either password is wrong.
func OpenSuccessor(sealed, proxy, old string) (next string, ok bool) {
	raw, _ := base64.StdEncoding.DecodeString(sealed) // corrupt input fails below
	var nonce [chacha20poly1305.NonceSizeX]byte
	n := copy(nonce[:], raw)
	plain, err := successorCipher(proxy, old).Open(nil, nonce[:], raw[n:], nil)
	return string(plain), err == nil
}

func successorCipher(proxy, old string) cipher.AEAD {
	mac := hmac.New(sha256.New, []byte(proxy))
	mac.Write([]byte("successor of " + old))
	aead, _ := chacha20poly1305.NewX(mac.Sum(nil)) // fails only for a wrong key length
	return aead
}
