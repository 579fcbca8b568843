package policy

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

func TestGrants(t *testing.T) {
	t.Parallel()
	key := func(prefix bool, name, access string) consul.Permission {
		return consul.Permission{Resource: "key", Prefix: prefix, Name: name, Access: access}
	}
	for _, tt := range []struct {
		rule, want consul.Permission
		grants     bool
	}{
		{key(false, "a", "read"), key(false, "a", "read"), true},
		{key(false, "a", "write"), key(false, "a", "read"), true},
		{key(false, "a", "read"), key(false, "a", "write"), false},
		{key(false, "a", "read"), key(false, "ab", "read"), false},
		{key(false, "a", "read"), key(true, "a", "read"), false},
		{key(true, "a", "read"), key(false, "ab", "read"), true},
		{key(true, "a", "read"), key(true, "ab", "read"), true},
		{key(true, "ab", "read"), key(true, "a", "read"), false},
		{key(true, "", "read"), consul.Permission{Resource: "node", Name: "x", Access: "read"}, false},
	} {
		if got := (Rule{Permission: tt.rule}).Grants(tt.want); got != tt.grants {
			t.Errorf("%v grants %v: %v, want %v", tt.rule, tt.want, got, tt.grants)
		}
	}
}

// TestLeast checks that LeastPrivileged returns the least privileged role with a permission.
func TestLeast(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		resource, name, access string
		want                   string
	}{
		"reading a report":     {"key", "redfleet/shop/report/n1", "read", RoleViewer},
		"reading a secret":     {"key", "redfleet/shop/secret/main", "read", RoleOperator},
		"writing the spec":     {"key", "redfleet/shop/spec", "write", RoleOperator},
		"writing a report":     {"key", "redfleet/shop/report/n1", "write", RoleAgent},
		"writing a goal":       {"key", "redfleet/shop/goal/n1", "write", RoleCoordinator},
		"another fleet's spec": {"key", "redfleet/other/spec", "write", ""},
	} {
		p, found := LeastPrivileged("shop", Node{Name: "n1", Consul: "n1"}, consul.Permission{Resource: tt.resource, Name: tt.name, Access: tt.access})
		if p.Role != tt.want || found != (tt.want != "") {
			t.Errorf("%s: %q, want %q", name, p.Role, tt.want)
		}
	}
}

// TestRulesAreUnderTheFleet checks that no policy grants access to another fleet's records and that
// every rule has a reason.
func TestRulesAreUnderTheFleet(t *testing.T) {
	t.Parallel()
	for _, p := range append(All("shop", []Node{{"n1", "n1"}, {"n2", "c2"}}), Proxy("shop", Node{"app1", "c3"}), OfFleet("shop", rbac.Operator), OfGroup("shop", "main", "shop-main", rbac.Admin)) {
		for _, r := range p.Rules {
			own := strings.HasPrefix(r.Name, "redfleet/shop/") || strings.HasPrefix(r.Name, "redfleet/shop.") // fleet names contain no dot
			if r.Resource == "key" && !own || r.Why == "" {
				t.Errorf("%s has %v (%s)", p.Name(), r.Permission, r.Why)
			}
			if !strings.Contains(p.HCL(), "# "+r.Why+"\n") {
				t.Errorf("the text of %s does not say why it has %v", p.Name(), r.Permission)
			}
		}
	}
}
