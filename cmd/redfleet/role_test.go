//go:build integration || long

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/security"
	securitycmd "github.com/redfleet/redfleet/cmd/redfleet/cli/security"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// withGroupRecords is like guarded, and adds the per-group records of main and b.
func withGroupRecords(t *testing.T) (*consultest.ACL, *consul.Client) {
	t.Helper()
	acl, root := guarded(t)
	keys := fleet.KeysOf("shop")
	keepsGroupRecords(t, root, "c1", keys.GroupView("main"), keys.GroupView("b"))
	state, err := records.LoadState(t.Context(), root, "shop", time.Now(), false)
	errtest.Must(t, err)
	for _, group := range []string{"main", "b"} {
		value, err := records.Encode(state.Parts().GroupView(keys, group, "c1"))
		if _, failed := root.Txn(t.Context(), consul.Set(keys.GroupView(group), value)); err != nil || failed != nil {
			t.Fatal(err, failed)
		}
	}
	return acl, root
}

func roleIn(t *testing.T, got outcome) string {
	t.Helper()
	var doc securitycmd.RoleDocument
	if err := json.Unmarshal([]byte(got.stdout), &doc); err != nil {
		t.Fatalf("%+v", got)
	}
	return fmt.Sprint(doc.Holder.Fleet, doc.Groups)
}

// TestRoles checks the role that each policy grants, including legacy policies, and that every rule
// is needed.
func TestRoles(t *testing.T) {
	t.Parallel()
	acl, _ := withGroupRecords(t)
	keys := fleet.KeysOf("shop")
	without := func(p policy.Policy, name string) policy.Policy {
		p.Rules = slices.DeleteFunc(slices.Clone(p.Rules), func(r policy.Rule) bool { return r.Name == name })
		return p
	}
	ofMain := func(r rbac.Role) policy.Policy { return policy.OfGroup("shop", "main", "shop-main", r) }
	both := policy.OfFleet("shop", rbac.Operator)
	both.Rules = slices.Concat(both.Rules, ofMain(rbac.Admin).Rules[:1], ofMain(rbac.Admin).Rules[3:])
	for _, c := range []struct {
		policy.Policy
		want string
	}{
		{without(policy.Viewer("shop"), keys.Audit()), "viewermap[]"},
		{without(policy.Operator("shop"), keys.Audit()), "adminmap[]"},
		{policy.GroupViewer("shop", "main", "shop-main"), "map[main:viewer]"},
		{policy.GroupOperator("shop", "main", "shop-main"), "map[main:operator]"},
		{policy.Agent("shop", policy.Node{Name: "n1", Consul: "n1"}), "map[]"},
		{policy.OfFleet("shop", rbac.Viewer), "viewermap[]"},
		{policy.OfFleet("shop", rbac.Operator), "operatormap[]"},
		{policy.OfFleet("shop", rbac.Admin), "adminmap[]"},
		{ofMain(rbac.Viewer), "map[main:viewer]"},
		{ofMain(rbac.Operator), "map[main:operator]"},
		{ofMain(rbac.Admin), "map[main:admin]"},
		{both, "operatormap[main:admin]"},
		{without(policy.OfFleet("shop", rbac.Operator), keys.Inbox(fleet.Inbox{})), "viewermap[]"},
		{without(ofMain(rbac.Admin), keys.Inbox(fleet.Inbox{Group: "main", Admin: true})), "map[main:operator]"},
		{without(ofMain(rbac.Operator), keys.GroupPrefix("main")), "map[]"},
	} {
		if got := roleIn(t, under(t, acl, c.Policy, "role", "show", "-o", "json")); got != c.want {
			t.Errorf("%s with %d rules is %s, want %s", c.Name(), len(c.Rules), got, c.want)
		}
	}
	under(t, acl, without(ofMain(rbac.Admin), keys.Secret("main")), "credentials", "finish", "main").want(t, exitOther, "", `missing permission key "`+keys.Secret("main"))
	under(t, acl, ofMain(rbac.Viewer), "status", "main", "-o", "json").want(t, exitGood, "", "")
	for _, p := range []policy.Policy{policy.OfFleet("shop", rbac.Viewer), policy.OfFleet("shop", rbac.Operator)} { // another test removes each viewer rule
		for _, r := range p.Rules {
			if own := r.Name == keys.Events() || r.Name == keys.Inbox(fleet.Inbox{}); !policy.Viewer("shop").Grants(r.Permission) && (!own || p.Role == policy.RoleViewer) {
				t.Errorf("%s has %v", p.Name(), r.Permission)
			}
		}
	}

	redfleet(t, "role", "show", "--fleet", "shop", "--consul", acl.Addr).want(t, exitGood, "no role in fleet shop", "")
	redfleet(t, "role", "show", "--fleet", "shop", "--consul", acl.Addr, "--token-file", file(t, "token", "99999999-2222-3333-4444-555555555555\n")).
		want(t, exitOther, "", "unknown token")
	operator := policy.OfFleet("shop", rbac.Operator)
	got := under(t, acl, operator, "group", "remove", "main")
	got.want(t, exitOther, "", "needs the role admin in the whole fleet, but this token has operator")
	got.want(t, exitOther, "", "redfleet role policy admin --create FILE")
	under(t, acl, ofMain(rbac.Viewer), "restart", "main").want(t, exitOther, "", "redfleet role policy operator --group main --create FILE")
	under(t, acl, ofMain(rbac.Operator), "restart", "--all").want(t, exitOther, "", "needs the role operator in the whole fleet")
	under(t, acl, policy.Viewer("shop"), "plan", moreGroups(t, "shop")).want(t, exitGood, "b", "")
	under(t, acl, operator, "undrain", "n1").want(t, exitUnreachable, "", "no coordinator is leader")
}

// TestRolePolicyMakesTokens checks that each person gets a token, with a policy name distinct from
// init's.
func TestRolePolicyMakesTokens(t *testing.T) {
	t.Parallel()
	acl, _ := withGroupRecords(t)
	dir, management := t.TempDir(), acl.RootFile(t)
	with := func(token string, args ...string) outcome {
		return redfleet(t, append(args, "--consul", acl.Addr, "--fleet", "shop", "--token-file", token)...)
	}
	ann, bob := filepath.Join(dir, "ann"), filepath.Join(dir, "bob")
	with(management, "role", "policy", "operator", "--create", ann, "--name", "Ann Ö").want(t, exitGood, "policy redfleet-shop_role-operator\n", "")
	with(ann, "role", "show").want(t, exitGood, `token "Ann Ö"`, "")
	with(ann, "role", "policy", "admin", "--create", bob, "--name", "Ann Ö").want(t, exitOther, "", "management token")
	with(management, "role", "policy", "admin", "--create", ann, "--name", "Ann Ö").want(t, exitOther, "", "no token was created")
	with(management, "role", "policy", "Admin", "--group", "main", "--create", bob, "--name", "Ann Ö").want(t, exitGood, "redfleet-shop_role-admin_main", "")
	if got := with(bob, "role", "show"); !strings.Contains(got.stdout, "admin of group main: status") || strings.Contains(got.stdout, "drain") {
		t.Errorf("%+v", got)
	}
	with(management, "audit").want(t, exitGood, "role policy operator --create="+ann[:20], "")
	if info, err := os.Stat(bob); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the token's file: %v, %v", info, err)
	}
	with(management, "role", "policy", "admin").want(t, exitGood, `session "n1"`, "")
	for args, text := range map[string]string{"opertor": `did you mean "operator"`, "admin --group=": "--group is empty", "admin --group mian": `did you mean "main"`, "viewer --name Ann": "--create FILE"} {
		with(management, append([]string{"role", "policy"}, strings.Fields(args)...)...).want(t, exitUsage, "", text)
	}
}

// TestRoleList checks that tokens are listed by their permissions, whatever their policies are called.
func TestRoleList(t *testing.T) {
	t.Parallel()
	acl, _ := withGroupRecords(t)
	with := func(token string, args ...string) outcome {
		return redfleet(t, append(args, "--consul", acl.Addr, "--fleet", "shop", "--token-file", token)...)
	}
	management, bob := acl.RootFile(t), filepath.Join(t.TempDir(), "bob")
	with(management, "role", "policy", "admin", "--group", "main", "--create", bob, "--name", "Bob").want(t, exitGood, "token", "")
	acl.TokenFile(t, policy.Viewer("other").HCL())
	acl.TokenFile(t, policy.Agent("shop", policy.Node{Name: "n1", Consul: "n1"}).HCL())
	acl.ExpiringToken(t, "Ann", policy.OfFleet("shop", rbac.Operator).HCL(), time.Hour)

	got, roles := with(management, "role", "list", "-o", "json"), []string{}
	for _, token := range decoded[security.RoleList](t, got.stdout).Tokens {
		hours := max(0, time.Until(token.Expires)).Round(time.Hour).Hours()
		roles = append(roles, fmt.Sprintf("%.3s %s %v %v", token.Name, token.Fleet, token.Groups, hours))
	}
	if want := []string{"Ann operator map[] 1", "Bob  map[main:admin] 0", "Ini admin map[] 0"}; !slices.Equal(roles, want) {
		t.Errorf("got %q, want %q", roles, want)
	}
	secret, err := os.ReadFile(bob)
	errtest.Must(t, err)
	text := with(management, "role", "list")
	if text.want(t, exitGood, "admin of main", ""); strings.Contains(got.stdout+text.stdout, strings.TrimSpace(string(secret))) {
		t.Error("the list contains a token")
	}
	for _, token := range []string{bob, acl.TokenFile(t, `acl = "read"`)} {
		with(token, "role", "list").want(t, exitOther, "", "management token")
	}
}
