// Package role says who may look, who may operate and who may change. A role is nothing but rights
// in Consul's ACL: Consul is asked for them, and enforces them on every write.
package role

import "slices"

// Role is one of three, or None. Each may do all that the one before it may.
type Role string

// The roles.
const (
	None     Role = ""
	Viewer   Role = "viewer"
	Operator Role = "operator"
	Admin    Role = "admin"
)

// All are the roles, the least first.
func All() []Role { return []Role{Viewer, Operator, Admin} }

// Covers tells whether r may do what other may.
func (r Role) Covers(other Role) bool { return slices.Index(All(), r) >= slices.Index(All(), other) }

// Holder is a token, as Consul describes it.
type Holder struct {
	// Name is the token's description, and Accessor its public name. Both are empty without ACL.
	Name     string `json:"name"`
	Accessor string `json:"accessor"`
	// Fleet is its role in the whole fleet, and Groups has those groups in which it has a higher one.
	Fleet  Role            `json:"role"`
	Groups map[string]Role `json:"groups"`
}

// In is its role in a group, or in the whole fleet where the name is empty.
func (h Holder) In(group string) Role {
	if own := h.Groups[group]; own.Covers(h.Fleet) {
		return own
	}
	return h.Fleet
}

// Stranger: it has no role anywhere.
func (h Holder) Stranger() bool { return h.Fleet == None && len(h.Groups) == 0 }
