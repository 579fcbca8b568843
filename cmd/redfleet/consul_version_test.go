package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/join"
)

// consulOfVersion answers like a Consul with ACLs, as far as is needed to learn its version.
func consulOfVersion(t *testing.T, version string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/agent/self":
			fmt.Fprintf(w, `{"Config": {"NodeName": "c1", "Version": %q}, "Member": {"Addr": "127.0.0.1"}}`, version)
		case "/v1/status/leader":
			fmt.Fprint(w, `"127.0.0.1:8300"`)
		default:
			fmt.Fprint(w, "[]")
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestInitRefusesAnOldConsul(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{"1.13.9": "needs 1.14 or newer", "1.14.3": "needs 1.15 or newer"} {
		dir := filepath.Join(t.TempDir(), "shop")
		redfleet(t, "init", "--fleet", "shop", "--dir", dir, "--nodes", shopNodes, "--consul", consulOfVersion(t, version)).want(t, 1, "", want)
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("with Consul %s it wrote files", version)
		}
	}
}

func TestJoinRefusesAnOldConsul(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	redfleet(t, "init", "--fleet", "shop", "--dir", dir, "--nodes", shopNodes).want(t, exitGood, "created", "")
	for _, o := range []join.Options{{KeyFile: filepath.Join(dir, "fleet.key")}, {Fleet: "shop", Proxy: &join.ProxyOptions{}}} {
		o.Node, o.Etc, o.Consul = "n1", t.TempDir(), consulOfVersion(t, "1.13.9")
		if _, err := join.Prepare(t.Context(), o); err == nil || !strings.Contains(err.Error(), "has version 1.13.9") {
			t.Errorf("proxy only %t: %v", o.Proxy != nil, err)
		}
	}
}
