// Package keystore loads a key from a file that holds the key in plaintext, the key encrypted by
// systemd-creds, or its location in Vault.
package keystore

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// loadTimeout bounds the wait for Vault, or for a TPM.
const loadTimeout = 20 * time.Second

// Fleet loads the fleet key. It rejects node and proxy keys.
func Fleet(ctx context.Context, path string) (secret.Key, error) {
	key, err := load(ctx, path, fromVault)
	if own := key.Node(); own != "" {
		return secret.Key{}, fmt.Errorf("%s is a node key (%s), but the fleet key is required", path, own)
	}
	return key, err
}

// Node loads an agent's node key or the fleet key. It never contacts Vault (promise fail-static).
func Node(ctx context.Context, path, node string) (secret.Key, error) {
	key, err := load(ctx, path, func(context.Context, string) ([]byte, error) {
		return nil, fmt.Errorf("%s refers to Vault, but a node must be able to start its servers while Vault is unreachable; create a "+
			"node key with: redfleet key machine NODE", path)
	})
	if own := key.Node(); own != "" && (node != "" || key.Proxy()) && own != node {
		return secret.Key{}, fmt.Errorf("%s is the key of another node (%s), not of %s; create one with: redfleet key machine %s", path, own, node, node)
	}
	return key, err
}

func load(ctx context.Context, path string, vault func(ctx context.Context, path string) ([]byte, error)) (secret.Key, error) {
	text, err := secret.ReadKeyFile(path)
	if err != nil {
		return secret.Key{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	switch {
	case bytes.Contains(bytes.ToUpper(text), []byte("AGE-SECRET-KEY-")): // checked first: another parser could quote the key in an error
	case regexp.MustCompile(`(?m)^\s*\[\s*vault\s*\]`).Match(text):
		text, err = vault(ctx, path)
		path = "in Vault (configured in " + path + ")"
	case encrypted(text):
		text, err = decrypt(ctx, path, text)
	}
	if err != nil {
		return secret.Key{}, fmt.Errorf("fleet key: %w", err)
	}
	return secret.ParseKey(path, text)
}

// minCredentialSize is a lower bound on the size of an encrypted key with systemd's header.
const minCredentialSize = 128

// encrypted reports whether text looks like the base64 output of `systemd-creds encrypt`.
func encrypted(text []byte) bool {
	raw, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	return err == nil && len(raw) >= minCredentialSize
}

func decrypt(ctx context.Context, path string, text []byte) ([]byte, error) {
	var stderr bytes.Buffer
	name := filepath.Base(path)
	cmd := exec.CommandContext(ctx, "systemd-creds", "decrypt", "--name="+name, "-", "-")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(text), &stderr
	key, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s looks like a systemd credential, but systemd-creds cannot decrypt it (%w: %s); it must be encrypted "+
			"on this host with --name=%s, and read as root", path, err, strings.TrimSpace(stderr.String()),
			escape.Shell(name))
	}
	return key, nil
}
