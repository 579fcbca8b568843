package fleet

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Purpose is the name of the internal user that redfleet uses for a task. The zero value is the
// default user with the group password.
type Purpose string

// OwnPrefix is the prefix of all internal user names.
const OwnPrefix = "redfleet"

// The purposes.
const (
	// ForRedfleet lets the agent, fence and coordinator inspect and control instances.
	ForRedfleet Purpose = OwnPrefix
	// ForReplication connects a replica to its master.
	ForReplication Purpose = OwnPrefix + "-replication"
	// ForSentinel connects a sentinel to the servers and its peers.
	ForSentinel Purpose = OwnPrefix + "-sentinel"
	// ForMetrics lets the agent read metrics.
	ForMetrics Purpose = OwnPrefix + "-metrics"
	// ForBackup takes backups.
	ForBackup Purpose = OwnPrefix + "-backup"
	// ForProxy lets a proxy find the master before any client has supplied the group password. The
	// Route carries this user's password.
	ForProxy Purpose = OwnPrefix + "-proxy"
	// ForAdmin has all permissions, and replaces a restricted default user. It exists only on servers, and does not
	// depend on OwnUsers.
	ForAdmin Purpose = OwnPrefix + "-admin"
)

// Login derives the user's credentials from the group password with a one-way function, so a
// rotation covers them. user is empty for the default user and for a sentinel without a password.
func (p Purpose) Login(group string) (user, password string) {
	if p == "" || group == "" {
		return "", group
	}
	mac := hmac.New(sha256.New, []byte(group))
	mac.Write([]byte("login of " + p))
	return string(p), string(p) + "." + hex.EncodeToString(mac.Sum(nil))
}

// Derived reports whether password has the form that Login returns for p.
func (p Purpose) Derived(password string) bool {
	derived, its := strings.CutPrefix(password, string(p)+".")
	return its && len(derived) == hex.EncodedLen(sha256.Size)
}

// OwnUsers is a group's stage in enabling internal users. It changes one step at a time.
type OwnUsers int

// The steps.
const (
	NoOwnUsers OwnUsers = iota
	// OwnUsersCreated means that the users are being created but are not in use.
	OwnUsersCreated
	// OwnUsersUsed means that all instances have the users.
	OwnUsersUsed
	// OwnUsersOnly is OwnUsersUsed with a restricted default user. Secret.OwnUsers derives it; it is never stored.
	OwnUsersOnly
)

// As returns p if internal users are in use, and otherwise the default user.
func (o OwnUsers) As(p Purpose) Purpose {
	if o < OwnUsersUsed {
		return ""
	}
	return p
}

// Towards returns the next step from o to end.
func (o OwnUsers) Towards(end OwnUsers) OwnUsers { return o + OwnUsers(cmp.Compare(end, o)) }

// OwnUsers returns the secret's current stage.
func (s Secret) OwnUsers() OwnUsers {
	if s.Users == nil {
		return NoOwnUsers
	}
	if s.Users.Own == OwnUsersUsed && s.Users.Default.Restrict() {
		return OwnUsersOnly
	}
	return s.Users.Own
}

// NeedsUsers reports whether the spec requires ACL users.
func (g GroupSpec) NeedsUsers() bool {
	return len(g.Users) > 0 || g.DefaultRules() != nil || g.OpensDefault() || g.OwnUsers != nil && *g.OwnUsers
}

// WantsOwnUsers returns the group's target stage. By default, internal users are enabled if the
// group has application users or restricts default. A plaintext site is exempt, because 0.2.0 could not combine the two.
func (g GroupSpec) WantsOwnUsers() OwnUsers {
	wants := (len(g.Users) > 0 || g.DefaultRules() != nil) && (g.Site == nil || g.UsesTLS())
	if g.OwnUsers != nil {
		wants = *g.OwnUsers
	}
	if wants {
		return OwnUsersUsed
	}
	return NoOwnUsers
}
