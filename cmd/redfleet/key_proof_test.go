package main

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// sendWithProof sends a request without parameters, and returns the status and body of the response.
func sendWithProof(t *testing.T, method, url, token, proof string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	errtest.Must(t, err)
	request.Header = http.Header{"Content-Type": {"application/json"}, "X-Consul-Token": {token}, api.ProofHeader: {proof}}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	errtest.Must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	errtest.Must(t, err)
	return response.StatusCode, string(body)
}

func TestAdminCommandsNeedTheKeyWithoutACLs(t *testing.T) {
	t.Parallel()
	s, other := newSite(t), newSite(t)
	applied(s)
	address := s.serveAPI()
	proof := strings.TrimSpace(s.run("key", "proof", "--key", s.keyFile).stdout)
	for _, v := range newApp().APICommands(cmdutil.Coordinator{}) {
		for _, wrong := range []string{"", other.key.Proof("shop")} {
			if v.Needs != rbac.Admin {
				continue
			}
			status, body := sendWithProof(t, v.Method(), "http://"+address+v.Path(), "any-token", wrong)
			if status != http.StatusUnauthorized || !strings.Contains(body, "needs proof of the fleet key") {
				t.Errorf("%s with the proof %q: %d %s", v.Name, wrong, status, body)
			}
		}
	}
	for given, want := range map[string]string{"": `"role":"operator"`, proof: `"role":"admin"`} {
		if _, body := sendWithProof(t, http.MethodGet, "http://"+address+"/v1/self", "", given); !strings.Contains(body, want) {
			t.Errorf("with the proof %q: %s; want %s", given, body, want)
		}
	}

	plan := func(keyFile string) outcome {
		return redfleet(t, "plan", file(t, "spec.toml", shopSpec), "--api", address, "--key", keyFile)
	}
	plan(s.keyFile).want(t, exitGood, "", "")
	plan(other.keyFile).want(t, exitOther, "", "from another key")
	plan(filepath.Join(t.TempDir(), "absent")).want(t, exitOther, "", "plan needs the fleet key")
}
