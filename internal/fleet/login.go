package fleet

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Purpose is what redfleet logs in for, and the name of the user that it has for that. The zero value is the user
// default, with the group's password.
type Purpose string

// OwnPrefix begins the name of each user that redfleet makes for itself.
const OwnPrefix = "redfleet"

// The purposes.
const (
	// ForRedfleet: agent, fence and coordinator look at instances and steer them.
	ForRedfleet Purpose = OwnPrefix
	// ForReplication: a replica follows its master.
	ForReplication Purpose = OwnPrefix + "-replication"
	// ForSentinel: a sentinel watches the servers, and speaks to its peers.
	ForSentinel Purpose = OwnPrefix + "-sentinel"
	// ForMetrics: an agent reads an instance's figures.
	ForMetrics Purpose = OwnPrefix + "-metrics"
	// ForBackup: a backup is taken.
	ForBackup Purpose = OwnPrefix + "-backup"
	// ForProxy: a proxy asks who is master, while no client has shown it the group's password. It gets this user's
	// password with the group's route.
	ForProxy Purpose = OwnPrefix + "-proxy"
)

// Login gives user and password from a password of the group, so that its rotation covers them; that one cannot be
// told from them. The user is empty for default, and for a sentinel that asks for no password.
func (p Purpose) Login(group string) (user, password string) {
	if p == "" || group == "" {
		return "", group
	}
	mac := hmac.New(sha256.New, []byte(group))
	mac.Write([]byte("login of " + p))
	return string(p), string(p) + "." + hex.EncodeToString(mac.Sum(nil))
}

// Gave tells a password that Login has given for this purpose.
func (p Purpose) Gave(password string) bool {
	derived, its := strings.CutPrefix(password, string(p)+".")
	return its && len(derived) == hex.EncodedLen(sha256.Size)
}

// OwnUsers says how far a group is with redfleet's own users. It goes up and down one step at a time.
type OwnUsers int

// The steps.
const (
	NoOwnUsers OwnUsers = iota
	// OwnUsersMade: the instances get them, and nobody logs in as one yet.
	OwnUsersMade
	// OwnUsersUsed: all instances have them.
	OwnUsersUsed
)

// As is the purpose with which to log in to the group now.
func (o OwnUsers) As(p Purpose) Purpose {
	if o != OwnUsersUsed {
		return ""
	}
	return p
}

// Towards is the next step on the way to another one.
func (o OwnUsers) Towards(end OwnUsers) OwnUsers { return o + OwnUsers(cmp.Compare(end, o)) }

// OwnUsers is the step at which the secret is.
func (s Secret) OwnUsers() OwnUsers {
	if s.Users == nil {
		return NoOwnUsers
	}
	return s.Users.Own
}

// NeedsUsers: the spec cannot be had without any.
func (g GroupSpec) NeedsUsers() bool { return len(g.Users) > 0 || g.OwnUsers != nil && *g.OwnUsers }

// WantsOwnUsers is the step that a group is to be at. Unless its spec says, redfleet has users in one with
// users of applications. The agents of two sites log in at each other's servers, and know of no users there.
func (g GroupSpec) WantsOwnUsers() OwnUsers {
	wants := g.Site == nil && len(g.Users) > 0
	if g.OwnUsers != nil {
		wants = *g.OwnUsers
	}
	if wants {
		return OwnUsersUsed
	}
	return NoOwnUsers
}
