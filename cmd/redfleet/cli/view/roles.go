package view

import (
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// NoACLs describes the roles of a fleet whose Consul has no ACLs.
func NoACLs(fleet string) string {
	return "Consul ACLs are disabled: anyone who can reach Consul is an admin of fleet " + fleet
}

// Roles writes the tokens that have a role.
func Roles(w io.Writer, list security.RoleList, s Style) error {
	if !list.ACL {
		return writeLines(w, "", NoACLs(list.Fleet))
	}
	t := newTable(s, "WHO", "ROLE", "EXPIRES", "ACCESSOR")
	for _, token := range list.Tokens {
		var roles []string
		if token.Fleet != rbac.None {
			roles = append(roles, string(token.Fleet))
		}
		for _, group := range slices.Sorted(maps.Keys(token.Groups)) {
			roles = append(roles, string(token.Groups[group])+" of "+group)
		}
		expires := "never"
		if !token.Expires.IsZero() {
			expires = token.Expires.Local().Format(time.DateTime)
		}
		t.AppendRow([]any{token.Name, strings.Join(roles, ", "), expires, token.Accessor})
	}
	return writeLines(w, "", t.Render())
}
