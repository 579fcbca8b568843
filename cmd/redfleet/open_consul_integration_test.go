//go:build integration

package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestOpenConsul creates a fleet on each kind of Consul that accepts changes without a token.
func TestOpenConsul(t *testing.T) {
	t.Parallel()
	const token, allow = "7b1f6a52-0d5c-4c0e-9d53-3a1f0c9e4b77", "--allow-open-consul"
	acls := func(policy, more string) string {
		return `acl { enabled = true, default_policy = "` + policy + `", tokens { initial_management = "` + token + `"` + more + ` } }`
	}
	for name, c := range map[string]struct {
		config string
		// apiStatus is the response to an admin command with a token but no proof. 400 is for its missing argument.
		apiStatus int
	}{
		"no ACLs":                 {"", http.StatusUnauthorized},
		"default policy of allow": {acls("allow", ""), http.StatusForbidden},
		"a default token":         {acls("deny", `, default = "`+token+`"`), http.StatusBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, tokenFile := newSite(t), file(t, "token", token)
			s.address = consultest.StartReal(t, c.config)
			client, err := consul.New(consul.Options{Address: s.address, TokenFile: tokenFile})
			errtest.Must(t, err)
			defer client.Close()
			waittest.NoError(t, waittest.Limit, func() error { _, err := client.Txn(t.Context(), consul.Delete("ready")); return err })
			run := func(args ...string) outcome { return s.run(append(args, "--token-file", tokenFile)...) }

			dir, spec := filepath.Join(t.TempDir(), "shop"), file(t, "spec.toml", shopSpec)
			initFleet := []string{"init", "--dir", dir, "--nodes", "n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13"}
			run(initFleet...).want(t, exitOther, "", allow)
			run("apply", spec, "--yes").want(t, exitOther, "", allow)
			keys, err := client.Keys(t.Context(), "redfleet/")
			if _, missing := os.Stat(dir); err != nil || len(keys) > 0 || missing == nil {
				t.Errorf("the refused commands left the keys %q (%v) or a directory (%v)", keys, err, missing)
			}

			run(append(initFleet, allow)...).want(t, exitGood, allow+" --wait", "")
			run("apply", spec, allow).want(t, exitGood, "applied", "")
			run("apply", file(t, "next.toml", shopSpec+"port = 7001\n"), "--yes").want(t, exitGood, "applied", "")
			run(initFleet...).want(t, exitGood, "", "")

			status, body := sendWithProof(t, http.MethodGet, "http://"+s.serveAPI()+"/v1/slowlog", token, "")
			if status != c.apiStatus || strings.Contains(body, "needs proof") == (status == http.StatusBadRequest) {
				t.Errorf("slowlog without the proof: %d %s; want %d", status, body, c.apiStatus)
			}
		})
	}
}
