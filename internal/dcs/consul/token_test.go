package consul_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
)

// TestTokenFiles checks that New names a malformed token file without revealing its content.
func TestTokenFiles(t *testing.T) {
	t.Parallel()
	const token = "3c1f3b0e-1111-2222-3333-444455556666"
	for _, tt := range []struct{ name, saved, says string }{
		{"as it is", token, ""},
		{"with a newline of Windows", token + "\r\n\r\n", ""},
		{"with a byte-order mark", "\ufeff" + token + "\n", ""},
		{"nothing", "\n", ""},
		{"what consul acl token create prints", "AccessorID:       926e2bd2\nSecretID:         " + token + "\nLocal:            false\n", "keep only the SecretID"},
		{"the same as JSON", `{"SecretID":"` + token + `"}`, "keep only the SecretID"},
		{"two tokens", token + "\n" + token + "\n", "more than a token"},
		{"a setting of a shell", "CONSUL_HTTP_TOKEN=" + token + "\n", "only the value after the ="},
		{"one that is exported", "export CONSUL_HTTP_TOKEN='" + token + "'\n", "only the value after the ="},
		{"in quotes", `"` + token + `"`, "in quotes"},
		{"not ASCII", token + "ü", "more than a token"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "saved.token")
			if err := os.WriteFile(path, []byte(tt.saved), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := consul.New(consul.Options{Address: "127.0.0.1:8500", TokenFile: path})
			switch {
			case tt.says == "" && err != nil, tt.says != "" && (err == nil || !strings.Contains(err.Error(), tt.says) || !strings.Contains(err.Error(), path)):
				t.Errorf("got %v, want %q", err, tt.says)
			case err != nil && strings.Contains(err.Error(), token[:8]):
				t.Errorf("shown: %v", err)
			}
		})
	}
}
