// Package rbac defines the viewer, operator and admin roles. A role is only a set of Consul ACL
// permissions, which Consul reports and enforces on every write.
package rbac

import "slices"

// Role is an access level. Each role includes the previous one.
type Role string

// The roles.
const (
	None     Role = ""
	Viewer   Role = "viewer"
	Operator Role = "operator"
	Admin    Role = "admin"
)

// All returns the roles, least privileged first.
func All() []Role { return []Role{Viewer, Operator, Admin} }

// Covers reports whether r includes other.
func (r Role) Covers(other Role) bool { return slices.Index(All(), r) >= slices.Index(All(), other) }

// Holder is a token, as Consul describes it.
type Holder struct {
	// Name is the token's description, and Accessor its accessor ID. Both are empty without ACLs.
	Name     string `json:"name"`
	Accessor string `json:"accessor"`
	// Fleet is the fleet-wide role. Groups holds any higher per-group roles.
	Fleet  Role            `json:"role"`
	Groups map[string]Role `json:"groups"`
}

// In returns the role in group, or the fleet-wide role if group is empty.
func (h Holder) In(group string) Role {
	if own := h.Groups[group]; own.Covers(h.Fleet) {
		return own
	}
	return h.Fleet
}

// Stranger reports whether the token has no role.
func (h Holder) Stranger() bool { return h.Fleet == None && len(h.Groups) == 0 }
