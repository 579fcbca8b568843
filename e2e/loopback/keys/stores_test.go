//go:build long

package keys

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// startVault starts a Vault dev server and returns its address and a function that writes with the root
// token.
func (s *site) startVault() (address string, post func(path string, body any) map[string]any) {
	s.t.Helper()
	listen := fmt.Sprint(s.Host(8), ":", redistest.FreePort(s.t, s.Host(8)))
	cmd := exec.Command(fleettest.Output(s.t, "../../../.ci/fetch/vault"),
		"server", "-dev", "-dev-no-store-token", "-dev-root-token-id=root", "-dev-listen-address="+listen)
	cmd.Env = []string{"HOME=" + s.t.TempDir(), "PATH=" + os.Getenv("PATH")}
	fleettest.StartProcess(s.t, cmd)
	address = "http://" + listen
	return address, func(path string, body any) (answer map[string]any) {
		s.t.Helper()
		text, err := json.Marshal(body)
		errtest.Must(s.t, err)
		s.WaitState("Vault takes "+path, func(fleet.State) bool {
			ask, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, address+"/v1/"+path, bytes.NewReader(text))
			errtest.Must(s.t, err)
			ask.Header.Set("X-Vault-Token", "root")
			got, err := http.DefaultClient.Do(ask)
			if err != nil {
				return false
			}
			defer got.Body.Close()
			_ = json.NewDecoder(got.Body).Decode(&answer) // may be empty
			return got.StatusCode/100 == 2
		})
		return answer
	}
}

// TestVaultLong checks that the coordinator and CLI read the fleet key from Vault with a restricted
// token, with no copy on disk.
func TestVaultLong(t *testing.T) {
	t.Parallel()
	_, consul := fleettest.StandIn(t)
	s := newSite(t, consul)
	address, post := s.startVault()
	text, err := os.ReadFile(s.KeyFile())
	errtest.Must(s.t, err)
	post("secret/data/redfleet/test", map[string]any{"data": map[string]string{"key": string(text), "note": "no key"}})
	post("sys/policies/acl/redfleet", map[string]string{"policy": `path "secret/data/redfleet/*" { capabilities = ["read"] }`})
	token := post("auth/token/create", map[string]any{"policies": []string{"redfleet"}})["auth"].(map[string]any)["client_token"].(string)
	tokenFile := filepath.Join(s.Dir, "vault.token")
	errtest.Must(s.t, os.WriteFile(tokenFile, []byte(token+"\r\n"), 0o600))
	point := func(more string) {
		errtest.Must(s.t, os.WriteFile(s.KeyFile(), fmt.Appendf(nil, "\ufeff[vault]\r\naddress = %q\r\ntoken_file = %q\r\n%s\r\n", address, tokenFile, more), 0o600))
	}
	point(`path = "redfleet/test"`)
	s.StartCoordinator(1, nil)
	s.Run("key", "machine", "n1", "n2")
	s.start(1, "n1.key")
	s.start(2, "n2.key")
	s.apply("[[group]]\nname = \"main\"\ntopology = \"replication\"\nnodes = [\"n1\", \"n2\"]\n")
	if s.Run("credentials", "show", "main") != s.Password() {
		t.Error("credentials show prints the wrong password")
	}
	if _, err := keystore.Node(t.Context(), s.KeyFile(), "n1"); err == nil || !strings.Contains(err.Error(), "while Vault is unreachable") {
		t.Errorf("an agent: %v", err)
	}
	for _, c := range [][2]string{
		{`path = "redfleet/other"`, "no such secret"},
		{`path = "elsewhere"`, "lacks permission to read secret/data/elsewhere"},
		{"path = \"redfleet/test\"\nfield = \"nothing\"", `has no field "nothing"`},
		{"path = \"redfleet/test\"\nfield = \"note\"", "is not an age key"},
	} {
		point(c[0])
		s.Fails(c[1], "credentials", "show", "main")
	}
	point(`path = "redfleet/test"`)
	post("sys/seal", nil)
	s.Fails("it is sealed", "credentials", "show", "main")
	s.start(1, "n1.key")
	s.Run("verify", "--wait")
	if strings.Contains(s.Log.String(), token) {
		t.Error("the token is in a log")
	}
}

// TestSystemdCredentialLong checks a fleet key encrypted by systemd-creds with a temporary host
// key.
func TestSystemdCredentialLong(t *testing.T) {
	_, consul := fleettest.StandIn(t)
	f := fleettest.New(t, &fleettest.Nets{}, consul)
	t.Setenv("SYSTEMD_CREDENTIAL_SECRET", filepath.Join(f.Dir, "host.secret"))
	path := filepath.Join(t.TempDir(), "fleet.key")
	fleettest.Output(t, "systemd-creds", "encrypt", "--with-key=host", "--name=fleet.key", f.KeyFile(), path)
	errtest.Must(t, os.Chmod(path, 0o600))
	if key, err := keystore.Node(t.Context(), path, "n1"); err != nil || key.Recipient() != f.Key.Recipient() {
		t.Errorf("got %v, %v", key, err)
	}
	t.Setenv("SYSTEMD_CREDENTIAL_SECRET", filepath.Join(f.Dir, "another.secret"))
	if _, err := keystore.Fleet(t.Context(), path); err == nil || !strings.Contains(err.Error(), "must be encrypted on this host") {
		t.Errorf("with another host key: %v", err)
	}
}
