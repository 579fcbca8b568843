package directives

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/redfleet/redfleet/internal/security/secret"
)

// maxPayload leaves room for encryption and base64 within maxRequest.
const maxPayload = maxRequest / 2

// encryptPayload encrypts a key's value, because the agent's port has no TLS.
func encryptPayload(key secret.Key, payload string) ([]byte, error) {
	if len(payload) > maxPayload {
		return nil, fmt.Errorf("the key that was sampled is larger than the %d KB that an agent checks", maxPayload>>10)
	}
	var encrypted bytes.Buffer
	w, err := key.EncryptingWriter(&encrypted)
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(w, payload)
	err = errors.Join(err, w.Close())
	return encrypted.Bytes(), err
}

func decryptPayload(key secret.Key, encrypted []byte) (string, error) {
	r, err := key.DecryptingReader(bytes.NewReader(encrypted))
	if err != nil {
		return "", err
	}
	payload, err := io.ReadAll(r)
	return string(payload), err
}
