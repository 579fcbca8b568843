package redis

import (
	"cmp"
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
)

// For is the network on which redfleet logs in for a purpose, where the group has its own users. The password that its
// methods take stays the group's.
func (n Network) For(p fleet.Purpose, own fleet.OwnUsers) Network {
	n.As = own.As(p)
	return n
}

func (n Network) login(group string) (user, password string) {
	if fleet.ForProxy.Gave(group) { // a proxy has this one in the place of the group's
		return string(fleet.ForProxy), group
	}
	user, password = n.As.Login(group)
	return cmp.Or(user, n.User), password
}

// Auth is the command that logs in, for who speaks to an instance without a client.
func (n Network) Auth(group string) []string {
	if user, password := n.login(group); user != "" {
		return []string{"AUTH", user, password}
	}
	return []string{"AUTH", group}
}

// ShowLogin sets how the server logs in at its master. A login that is derived does not tell the group's password, so
// requirepass does from now on; the default user keeps the others, which that would take away (hazard C1).
func (s *Server) ShowLogin(ctx context.Context, as fleet.Purpose, group string, others ...string) error {
	user, password := as.Login(group)
	keep := command("ACL", "SETUSER", "default")
	for _, p := range others {
		keep = append(keep, PasswordRule(p))
	}
	_, err := s.atOnce(ctx, "CONFIG SET", [][]any{command("CONFIG", "SET", "requirepass", group, "masteruser", user, "masterauth", password), keep})
	return err
}

// SetAuth is SetAuthPass with the user.
func (s *SentinelClient) SetAuth(ctx context.Context, master, user, password string) error {
	return s.setSecret(ctx, "SENTINEL SET auth-pass", password, "SENTINEL", "SET", master, "auth-user", user, "auth-pass", password)
}

// SetSentinelLogin is SetSentinelPass with the user. Both go in one write, so that the sentinel does not connect anew
// between them.
func (s *SentinelClient) SetSentinelLogin(ctx context.Context, user, password string) error {
	_, err := s.all(ctx, "SENTINEL CONFIG SET", [][]any{command("SENTINEL", "CONFIG", "SET", "sentinel-user", user), command("SENTINEL", "CONFIG", "SET", "sentinel-pass", password)})
	return err
}
