package consultest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// management is the initial management token of the test Consul.
const management = "11111111-2222-3333-4444-555555555555"

// NodeName is the name of the Consul agent that StartReal runs.
const NodeName = "test"

// ACL is a real Consul agent with ACLs enabled and a default policy of deny.
type ACL struct {
	// Addr and DNS are the agent's HTTP and DNS addresses.
	Addr, DNS string
	// log is the path of the agent's log file.
	log     string
	created atomic.Int64
}

// StartACL runs a real Consul agent with ACLs enabled until the test ends.
func StartACL(t testing.TB) *ACL {
	t.Helper()
	// The Consul agent needs its own token to register its node in the catalog.
	agent := startReal(t, fmt.Sprintf(`acl {
  enabled = true
  default_policy = "deny"
  tokens { initial_management = %q, agent = %q, dns = %q }
}`, management, management, management))
	a := &ACL{Addr: agent.addr, DNS: agent.dns, log: agent.log}
	root := a.Root(t)
	waittest.NoError(t, waittest.Limit, func() error {
		id, err := root.CreateSession(t.Context(), "ready?", time.Minute, 0)
		if err != nil {
			return err
		}
		return root.DestroySession(t.Context(), id)
	})
	return a
}

// Root returns a client with the management token. It is closed when the test ends.
func (a *ACL) Root(t testing.TB) *consul.Client {
	t.Helper()
	return a.client(t, management)
}

// RootFile returns the path of a file that contains the management token.
func (a *ACL) RootFile(t testing.TB) string {
	t.Helper()
	return tokenFile(t, management)
}

// Client returns a client with a new token that has exactly the given rules.
func (a *ACL) Client(t testing.TB, rules string) *consul.Client {
	t.Helper()
	return a.client(t, a.token(t, rules))
}

// TokenFile returns the path of a file with a new token that has exactly the given rules.
func (a *ACL) TokenFile(t testing.TB, rules string) string {
	t.Helper()
	return tokenFile(t, a.token(t, rules))
}

// ExpiringToken creates a token that has exactly the given rules, and expires after ttl. Its policy has the same name.
func (a *ACL) ExpiringToken(t testing.TB, name, rules string, ttl time.Duration) {
	t.Helper()
	errtest.Must(t, a.Root(t).CreatePolicy(t.Context(), consul.Policy{Name: name, Rules: rules}))
	a.put(t, "/v1/acl/token", fmt.Sprintf(`{"Description": %q, "Policies": [{"Name": %[1]q}], "ExpirationTTL": %q}`, name, ttl))
}

// StopSync makes the Consul agent's anti-entropy sync fail and waits for the failure. Check results
// do not reach the catalog until the agent retries, 15 to 30 s later (K10). Every sync fails until
// allow is called.
func (a *ACL) StopSync(t testing.TB) (allow func()) {
	t.Helper()
	failures := func() int {
		log, err := os.ReadFile(a.log)
		errtest.Must(t, err)
		return strings.Count(string(log), "failed to sync remote state")
	}
	before := failures()
	// A token change triggers a sync within 3 s, which fails as the token does not exist yet.
	late := fmt.Sprintf("99999999-2222-3333-4444-%012d", time.Now().UnixNano()%1e12)
	a.put(t, "/v1/agent/token/agent", fmt.Sprintf(`{"Token": %q}`, late))
	waittest.For(t, synced, "a sync of the Consul agent fails", func() bool {
		return failures() > before
	})
	return func() {
		a.put(t, "/v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": "global-management"}]}`, late))
	}
}

// Revoke deletes a token.
func (a *ACL) Revoke(t testing.TB, secret string) {
	t.Helper()
	token, err := a.client(t, secret).OwnToken(t.Context())
	errtest.Must(t, err)
	a.send(t, http.MethodDelete, "/v1/acl/token/"+token.Accessor, "")
}

func (a *ACL) put(t testing.TB, path, body string) {
	t.Helper()
	a.send(t, http.MethodPut, path, body)
}

// send makes a request for which consul.Client has no method.
func (a *ACL) send(t testing.TB, method, path, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+a.Addr+path, strings.NewReader(body))
	errtest.Must(t, err)
	req.Header.Set("X-Consul-Token", management)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	errtest.Must(t, err)
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s", method, path, resp.Status)
	}
}

func (a *ACL) token(t testing.TB, rules string) string {
	t.Helper()
	root := a.Root(t)
	name := fmt.Sprintf("%s-%d", strings.Map(plainLetter, t.Name()[:min(100, len(t.Name()))]), a.created.Add(1))
	errtest.Must(t, root.CreatePolicy(t.Context(), consul.Policy{Name: name, Rules: rules}))
	token, err := root.CreateToken(t.Context(), name, name)
	errtest.Must(t, err)
	return token.Secret
}

// plainLetter maps r to a character that is valid in a policy name.
func plainLetter(r rune) rune {
	if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
		return r
	}
	return '-'
}

func (a *ACL) client(t testing.TB, token string) *consul.Client {
	t.Helper()
	c, err := consul.New(consul.Options{Address: a.Addr, Token: token, Timeout: waittest.Limit})
	errtest.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

func tokenFile(t testing.TB, token string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	errtest.Must(t, os.WriteFile(path, []byte(token+"\n"), 0o600))
	return path
}
