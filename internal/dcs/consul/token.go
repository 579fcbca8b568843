package consul

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"sync/atomic"

	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// OwnSecret returns the token that a client would use: from file, else from Consul's environment
// variables, else "".
func OwnSecret(file string) (string, error) {
	if file = cmp.Or(file, os.Getenv(api.HTTPTokenFileEnvName)); file != "" {
		return readToken(file)
	}
	return checkToken("the token (CONSUL_HTTP_TOKEN)", os.Getenv(api.HTTPTokenEnvName))
}

// readToken reads an ACL token from a file, which may be empty. It rejects the full output of
// `consul acl token create`, which would make requests fail as if Consul were down. Errors never
// include the file's content.
func readToken(path string) (string, error) {
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) && uuid.Validate(strings.TrimSpace(path)) == nil {
		return "", errors.New("expected the path of a file that contains the Consul token, not the token itself")
	}
	if err != nil {
		return "", fmt.Errorf("reading the Consul token: %w", err)
	}
	return checkToken(path, string(text))
}

// rotatingToken replaces the token that a client read at its start with the file's current one, since Kubernetes
// rotates it. It keeps the last valid token while the file is missing, empty or malformed.
type rotatingToken struct {
	next   http.RoundTripper
	path   string
	latest atomic.Pointer[string]
}

func (t *rotatingToken) RoundTrip(req *http.Request) (*http.Response, error) {
	if info, err := os.Stat(t.path); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		if token, err := readToken(t.path); err == nil && token != "" {
			t.latest.Store(&token)
		}
	}
	if token := t.latest.Load(); token != nil {
		req = req.Clone(req.Context())
		req.Header.Set("X-Consul-Token", *token)
	}
	return t.next.RoundTrip(req)
}

// checkToken accepts one word that is valid in an HTTP header, and explains common mistakes.
func checkToken(source, text string) (string, error) {
	token := strings.TrimSpace(text)
	switch {
	case strings.Contains(token, "SecretID"):
		return "", fmt.Errorf("%s contains more than a token (the output of consul acl token create?); keep only the SecretID", source)
	case strings.Contains(token, "CONSUL_HTTP_TOKEN"):
		return "", fmt.Errorf("%s contains a shell assignment, CONSUL_HTTP_TOKEN=…; keep only the value after the =", source)
	case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r >= 0x7f }):
		return "", fmt.Errorf("%s contains more than a token; keep only the token, which is one word of letters, digits and hyphens", source)
	case strings.ContainsAny(token, `"'`):
		return "", fmt.Errorf("%s contains a token in quotes; remove the quotes", source)
	}
	return token, nil
}
