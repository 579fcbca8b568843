package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/policy"
	"github.com/redfleet/redfleet/internal/records"
)

// putProxy writes a proxy's report, locked by session if that is set.
func putProxy(t *testing.T, client *consul.Client, name string, r fleet.ProxyReport, session string) {
	t.Helper()
	value, err := records.Encode(r)
	if err != nil {
		t.Fatal(err)
	}
	op := consul.Set(fleet.KeysOf(name).Proxy(r.Name), value)
	if session != "" {
		op = consul.Lock(op.Key(), value, session)
	}
	if _, err := client.Txn(t.Context(), op); err != nil {
		t.Fatal(err)
	}
}

// TestProxiesInStatusAndVerify checks that proxies are listed and verified without affecting the
// group's state.
func TestProxiesInStatusAndVerify(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	serve(t, s.client, "shop")
	says := func(verb string) string { return s.run(verb, "-o", "json").stdout }
	before := says("status")
	if strings.Contains(before+says("verify"), "prox") {
		t.Errorf("a fleet without proxies tells of them: %s", before)
	}
	session, err := s.client.CreateSession(t.Context(), "app1", time.Minute, 0)
	if err != nil {
		t.Fatal(err)
	}
	putProxy(t, s.client, "shop", fleet.ProxyReport{Format: fleet.Format, Name: "app1", State: fleet.ProxyServing, Reach: fleet.Reach{Address: "10.0.1.1"}, Virtual: "10.0.1.9",
		Groups: []fleet.ProxyGroup{{Group: "main", Port: 7379, ReadPort: 8379, State: fleet.Leads, Masters: []fleet.Addr{assesstest.Server("n2")}}}}, session)
	const wrong = "to 10.0.0.2:6379, which is no master by the records"
	s.run("status").want(t, exitGood, "app1   10.0.1.1:7379  8379       leads: "+wrong+"; shares 10.0.1.9", "")
	s.run("status", "-o", "json").want(t, exitGood, `"read_address": "10.0.1.1:8379"`, "")
	s.run("verify", "--wait", "--timeout", "100ms").want(t, exitCheckFailed, "app1 leads to", "main: proxies: app1 leads "+wrong)
	s.run("verify").want(t, exitCheckFailed, "app1 leads to", "")

	s.run("proxy", "forget", "app1").want(t, exitOther, "", "the proxy app1 lives")
	if err := s.client.DestroySession(t.Context(), session); err != nil {
		t.Fatal(err)
	}
	s.run("verify").want(t, exitCheckFailed, "app1 is gone", "")
	s.run("proxy", "forget", "app1").want(t, exitGood, "is forgotten", "")
	s.run("proxy", "forget", "app1").want(t, exitGood, "knows no proxy app1", "")
	s.run("proxy", "forget", "../spec").want(t, exitUsage, "", "cannot be the name")

	s.put(s.keys.Proxy("app2"), "garbage")
	s.run("status").want(t, exitGood, "main", "redfleet proxy forget app2")
	if after := says("status"); after != before || strings.Contains(says("verify"), `"records"`) {
		t.Errorf("a report that cannot be read counts as a record of the fleet:\n%s", after)
	}
}

// TestAProxysToken checks that the token is created once and has exactly its policy's permissions.
func TestAProxysToken(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	p := policy.Proxy("shop", policy.Node{Name: "app1", Consul: consultest.NodeName})
	asked := []string{"proxy", "policy", "app1", "--fleet", "shop", "--consul-node", consultest.NodeName}
	redfleet(t, append(asked, "--consul", noConsul)...).want(t, exitGood, p.HCL(), "")
	token := filepath.Join(t.TempDir(), "app1.token")
	for range 2 {
		redfleet(t, append(asked, "--consul", acl.Addr, "--token-file", acl.RootFile(t), "--create", token)...).want(t, exitGood, "redfleet-shop-proxy-app1", "")
	}
	client, err := consul.New(consul.Options{Address: acl.Addr, TokenFile: token})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if missing, err := client.Missing(t.Context(), p.Rights()); err != nil || len(missing) > 0 {
		t.Errorf("it lacks %v (%v)", missing, err)
	}
	keys := fleet.KeysOf("shop")
	closed := []consul.Right{{Resource: "key", Name: keys.Route("main"), Access: "write"}, {Resource: "key", Name: keys.Proxy("app10"), Access: "write"},
		{Resource: "service", Name: "shop-main", Access: "write"}}
	for _, key := range []string{keys.Spec(), keys.Secret("main"), keys.Goal("n1"), keys.Excerpt("main")} {
		closed = append(closed, consul.Right{Resource: "key", Name: key, Access: "read"})
	}
	if missing, err := client.Missing(t.Context(), closed); err != nil || len(missing) != len(closed) {
		t.Errorf("of %v it lacks only %v (%v)", closed, missing, err)
	}
}
