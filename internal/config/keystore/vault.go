package keystore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// maxResponseSize limits the size of Vault's response.
const maxResponseSize = 1 << 20

// fromVault reads one field of a KV version 2 secret.
func fromVault(ctx context.Context, path string) ([]byte, error) {
	c, err := specfile.ReadVault(path)
	if err != nil {
		return nil, err
	}
	token, err := secret.ReadPrivate(c.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("reading the Vault token: %w", err)
	}
	client, err := vaultClient(c)
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	at, err := url.JoinPath(c.Address, "v1", c.Mount, "data", c.Path)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("X-Vault-Token", strings.TrimSpace(string(token)))
	if c.Namespace != "" {
		request.Header.Set("X-Vault-Namespace", c.Namespace)
	}
	answer, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("cannot reach Vault: %w; check address and ca_file in %s", err, path)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("Vault at %s returned %s: %s", c.Address, answer.Status, advice(answer.StatusCode, c))
	}
	var body struct{ Data struct{ Data map[string]any } }
	// Discard the error, which could quote the secret.
	_ = json.NewDecoder(io.LimitReader(answer.Body, maxResponseSize)).Decode(&body)
	key, found := body.Data.Data[c.Field].(string)
	if !found {
		return nil, fmt.Errorf("the secret in Vault has no field %q; %s", c.Field, putLine(c))
	}
	return []byte(key), nil
}

func putLine(c specfile.VaultConfig) string {
	return fmt.Sprintf("store the key with: vault kv put -mount=%s %s %s=@fleet.key",
		escape.Shell(c.Mount), escape.Shell(c.Path), escape.Shell(c.Field))
}

func advice(status int, c specfile.VaultConfig) string {
	switch status {
	case http.StatusForbidden:
		return fmt.Sprintf("the token in %s has expired, or lacks permission to read %s/data/%s", c.TokenFile, c.Mount, c.Path)
	case http.StatusNotFound:
		return "no such secret in a KV version 2 engine; " + putLine(c)
	case http.StatusServiceUnavailable:
		return "it is sealed, or has no leader"
	case http.StatusTemporaryRedirect:
		return "redirects are not followed, to protect the token; use the active server's address, or enable request forwarding"
	}
	return "see the Vault log"
}

func vaultClient(c specfile.VaultConfig) (*http.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := textfile.Read(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("reading the Vault CA: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("reading the Vault CA: %s contains no PEM certificate", c.CAFile)
		}
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}, nil
}
