//go:build integration

package preflight

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestRightsOfARealConsul checks that each missing agent permission is detected under default-deny
// ACLs, without changing any key (hazard K6).
func TestRightsOfARealConsul(t *testing.T) {
	acl := consultest.StartACL(t)
	keys := fleet.KeysOf("shop")
	root := acl.Root(t)
	if _, err := root.Txn(t.Context(), consul.Create(keys.Report("n1"), []byte("before"))); err != nil {
		t.Fatal(err)
	}
	full := policy.Agent("shop", policy.Node{Name: "n1", Consul: consultest.NodeName})
	in := &Input{Config: config(), Consul: acl.Client(t, full.HCL())}
	if f := runOne(t.Context(), t, "rights", in); f.Status != OK || !strings.Contains(f.Found, fmt.Sprintf("all %d required permissions", len(full.Rules))) {
		t.Errorf("the shipped policy: %+v", f)
	}
	if f := runOne(t.Context(), t, "consul", in); f.Status != Warning { // the records were not loaded
		t.Errorf("reachable: %+v", f)
	}
	for i, rule := range full.Rules {
		less := full
		less.Rules = append(append([]policy.Rule{}, full.Rules[:i]...), full.Rules[i+1:]...)
		in.Consul = acl.Client(t, less.HCL())
		if f := runOne(t.Context(), t, "rights", in); f.Status != Error || !strings.Contains(f.Found, rule.Resource) || !strings.Contains(f.Found, rule.Access) {
			t.Errorf("without %s: %+v", rule.Permission, f)
		}
	}
	entries, err := root.List(t.Context(), keys.Prefix())
	if err != nil || len(entries) != 1 || string(entries[0].Value) != "before" {
		t.Errorf("the records after it: %v, %v", entries, err)
	}
}
