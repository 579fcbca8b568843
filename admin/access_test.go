package admin

import (
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// TestRequireAdminWithoutACLs covers an API caller that Consul would allow anything, but that has not proved the fleet key.
func TestRequireAdminWithoutACLs(t *testing.T) {
	for role, refused := range map[rbac.Role]bool{rbac.Operator: true, rbac.Admin: false} {
		c := Client{Caller: Caller{Remote: &Remote{Holder: rbac.Holder{Fleet: role}}}}
		if err := c.Begin("operations abort", Unattended{}).RequireAdmin(); (err != nil) != refused {
			t.Errorf("%s: %v", role, err)
		}
	}
}
