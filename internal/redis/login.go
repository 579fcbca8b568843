package redis

import (
	"cmp"
	"context"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// For returns a copy of n that logs in as the internal user for p, if the group has internal users.
// Its methods still take the group password.
func (n Network) For(p fleet.Purpose, own fleet.OwnUsers) Network {
	n.As = own.As(p)
	if own == fleet.OwnUsersOnly {
		n.Admin = fleet.ForAdmin
	}
	return n
}

// Login returns the credentials that n derives from the group password. user is empty for default.
func (n Network) Login(group string) (user, password string) {
	if fleet.ForProxy.Derived(group) { // a proxy passes its own password instead
		return string(fleet.ForProxy), group
	}
	user, password = cmp.Or(n.As, n.Admin).Login(group)
	return cmp.Or(user, n.User), password
}

// NamedLogin is Login, but also names the default user. An open server rejects a password without a name.
func (n Network) NamedLogin(group string) (user, password string) {
	user, password = n.Login(group)
	return cmp.Or(user, "default"), password
}

// Auth returns the AUTH command for a raw connection.
func (n Network) Auth(group string) []string {
	user, password := n.NamedLogin(group)
	return []string{"AUTH", user, password}
}

// hello is like Auth, but also names the connection as one of redfleet's.
func (n Network) hello(group string) []string {
	return slices.Concat([]string{"HELLO", "2"}, n.Auth(group), []string{"SETNAME", ownClient})
}

// ShowLogin sets the server's replication credentials. It also sets requirepass, since a derived
// masterauth does not reveal the group password, and restores the other passwords that this removes
// (hazard C1).
func (s *Server) ShowLogin(ctx context.Context, as fleet.Purpose, group string, others ...string) error {
	user, password := as.Login(group)
	keep := withPasswords(command("ACL", "SETUSER", "default"), others)
	_, err := s.transaction(ctx, "CONFIG SET", [][]any{command("CONFIG", "SET", "requirepass", group, "masteruser", user, "masterauth", password), keep})
	return err
}

// SetAuth is like SetAuthPass but also sets the user.
func (s *SentinelClient) SetAuth(ctx context.Context, master, user, password string) error {
	return s.setSecret(ctx, "SENTINEL SET auth-pass", password, "SENTINEL", "SET", master, "auth-user", user, "auth-pass", password)
}

// SetSentinelLogin is like SetSentinelPass but also sets the user. Both go in one write, so the
// sentinel does not reconnect in between.
func (s *SentinelClient) SetSentinelLogin(ctx context.Context, user, password string) error {
	_, err := s.pipelineAll(ctx, "SENTINEL CONFIG SET", [][]any{command("SENTINEL", "CONFIG", "SET", "sentinel-user", user), command("SENTINEL", "CONFIG", "SET", "sentinel-pass", password)})
	return err
}
