//go:build integration || long

package main

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/daemon"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// guardedAPI serves the API with a management token, so any denial is due to the caller's token.
// The returned URL uses 127.0.0.2 in place of an external address.
func guardedAPI(t *testing.T, acl *consultest.ACL) (base string) {
	t.Helper()
	_, port, _ := net.SplitHostPort(consultest.FreeAddr(t))
	log, _ := test.NewNullLogger()
	services, err := daemon.StartServices(t.Context(), newApp(), specfile.CoordinatorConfig{Fleet: "shop", Name: "c1", KeyFile: newSite(t).keyFile, HTTP: "0.0.0.0:" + port, Metrics: specfile.Off,
		Consul: specfile.ConsulConfig{Address: acl.Addr, TokenFile: acl.RootFile(t)}}, log)
	errtest.Must(t, err)
	t.Cleanup(services.Stop)
	waittest.For(t, waittest.Limit, "the API listens beyond 127.0.0.1", func() bool {
		c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", "127.0.0.2:"+port)
		return err == nil && c.Close() == nil
	})
	return "http://127.0.0.2:" + port + "/v1/"
}

func TestAPIDoesNoMoreThanItsCaller(t *testing.T) {
	t.Parallel()
	acl, root := guarded(t)
	keys, base := fleet.KeysOf("shop"), guardedAPI(t, acl)
	token := func(rules string) string {
		secret, err := consul.OwnSecret(acl.TokenFile(t, rules))
		errtest.Must(t, err)
		return secret
	}
	type fields = map[string]any
	viewer, admin := token(policy.Viewer("shop").HCL()), token(policy.Operator("shop").HCL())
	callAPI(t, base+"status", "", nil).want(t, http.StatusUnauthorized, "a token is required")
	callAPI(t, base+"status", "11111111-2222-3333-4444-000000000000", nil).want(t, http.StatusUnauthorized, "the token is unknown to Consul")
	callAPI(t, base+"stream", token(policy.Viewer("other").HCL()), nil).want(t, http.StatusForbidden, "no role")
	callAPI(t, base+"status", viewer, nil).want(t, http.StatusOK, `"main"`)
	callAPI(t, base+"drain", viewer, fields{"node": "n1"}).want(t, http.StatusForbidden, "needs the role operator")

	t.Run("Consul has the last word", func(t *testing.T) {
		spec, err := os.ReadFile(moreGroups(t, "shop"))
		errtest.Must(t, err)
		apply := fields{"file": "a", "files": fields{"a": string(spec)}}
		noHistory := token(policy.Operator("shop").HCL() + `key_prefix "redfleet/shop.revisions/" { policy = "deny" }`)
		callAPI(t, base+"spec/history", noHistory, nil).want(t, http.StatusForbidden, "shop.revisions")
		callAPI(t, base+"apply", admin, apply).want(t, http.StatusOK, "applied")
		callAPI(t, base+"audit", viewer, nil).want(t, http.StatusOK, `"who": "TestAPIDoesNoMoreThanItsCaller-`)
	})

	t.Run("the audit log needs its rule", func(t *testing.T) {
		p, entry := policy.Coordinator("shop"), fleet.Audit{ID: "01"}
		if err := audit.LogServed(t.Context(), acl.Client(t, p.HCL()), keys, entry); err != nil {
			t.Error(err)
		}
		p.Rules = slices.DeleteFunc(p.Rules, func(r policy.Rule) bool { return r.Name == keys.Audit() })
		if err := audit.LogServed(t.Context(), acl.Client(t, p.HCL()), keys, entry); !errors.Is(err, consul.ErrDenied) {
			t.Errorf("without it: %v", err)
		}
	})

	t.Run("no file of the coordinator's", func(t *testing.T) {
		own := file(t, "own", "the-coordinators-own-secret\n")
		spec := strings.Replace(shopSpec, `"main"`, `"new"`, 1) + "port = 7100\npassword = { file = \"" + own + "\" }\n[group.sentinel]\nport = 27100\n"
		const refusal = "does not read local files"
		callAPI(t, base+"plan", admin, fields{"file": own}).want(t, http.StatusConflict, refusal)
		callAPI(t, base+"plan", admin, fields{"file": "a", "files": fields{"a": spec}}).want(t, http.StatusConflict, refusal)
		callAPI(t, base+"adopt", admin, fields{"group": "new", "password-file": own, "dry-run": true}).want(t, http.StatusConflict, refusal)
		for _, flag := range []string{"key", "out", "token-file", "consul", "api", "redis-server", "fleet"} {
			callAPI(t, base+"plan", admin, fields{"file": "a", flag: own}).want(t, http.StatusBadRequest, "does not accept")
		}
		other := strings.Replace(shopSpec, `"shop"`, `"other"`, 1)
		callAPI(t, base+"apply", admin, fields{"file": "a", "files": fields{"a": other}}).want(t, http.StatusBadRequest, "this coordinator belongs to fleet")
	})

	t.Run("a stream shows one group, and ends with its token", func(t *testing.T) {
		for key, record := range map[string]any{
			keys.GroupView("b"): fleet.GroupView{Format: fleet.Format, Name: "b"},
			keys.Event("02"):    fleet.Event{Group: "b,main", What: "paused: a rollout of b and main"},
			keys.Event("03"):    fleet.Event{Group: "main", What: "a failover"},
		} {
			value, _ := records.Encode(record)
			if _, err := root.Txn(t.Context(), consul.Set(key, value)); err != nil {
				t.Fatal(err)
			}
		}
		team := token(policy.GroupViewer("shop", "b", "shop-b").HCL())
		callAPI(t, base+"status", team, nil).want(t, http.StatusForbidden, "specify a group")
		resp := openAPICall(t, base+"stream", team, nil)
		defer func() { _ = resp.Body.Close() }()
		stream := bufio.NewReader(resp.Body)
		_, _ = stream.ReadString('\n')
		if first, _ := stream.ReadString('\n'); !strings.Contains(first, `"name":"b"`) || !strings.Contains(first, `"what":"paused`) || strings.Contains(first, "main") || strings.Contains(first, "it began") {
			t.Errorf("a viewer of b sees:\n%s", first)
		}
		acl.Revoke(t, team)
		defer time.AfterFunc(30*time.Second, func() { _ = resp.Body.Close() }).Stop()
		if rest, err := io.ReadAll(stream); err != nil || !strings.Contains(string(rest), "event: error\ndata: {\"error\":\"the token is unknown to Consul") {
			t.Errorf("after its token was taken back: %v\n%s", err, rest)
		}
	})
}

// TestAPIForTheAdminOfOneGroup checks that a group admin cannot use the coordinator's key or
// engine.
func TestAPIForTheAdminOfOneGroup(t *testing.T) {
	t.Parallel()
	acl, _ := withGroupRecords(t)
	base := guardedAPI(t, acl)
	token, err := consul.OwnSecret(acl.TokenFile(t, policy.OfGroup("shop", "main", "shop-main", rbac.Admin).HCL()))
	errtest.Must(t, err)
	type fields = map[string]any
	plan := func(spec string) fields { return fields{"file": "a", "files": fields{"a": spec}} }
	callAPI(t, base+"plan", token, plan(shopSpec+"config = { timeout = 321 }\n")).want(t, http.StatusOK, "321")
	// The engine would have reported an unknown directive.
	callAPI(t, base+"plan", token, plan(shopSpec+"config = { no-such-thing = 1 }\n")).want(t, http.StatusConflict, "requires the admin role for the whole fleet")
	callAPI(t, base+"plan", token, plan(strings.Replace(shopSpec, `"main"`, `"b"`, 1))).want(t, http.StatusForbidden, "needs the role admin")
	callAPI(t, base+"credentials/rotate", token, fields{"group": "main"}).want(t, http.StatusConflict, "pass the new password with --password-file")
}
