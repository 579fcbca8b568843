package redis

import (
	"context"
	"slices"
	"strings"
)

// User is a complete ACL user; its rules start with a reset.
type User struct {
	Name  string
	Rules []string
}

// NewUser returns an enabled user with exactly these passwords and permissions.
func NewUser(name string, passwords, rights []string) User {
	// After reset, channel access depends on acl-pubsub-default.
	u := User{Name: name, Rules: []string{"reset", "on", "resetchannels"}}
	for _, p := range passwords {
		u.Rules = append(u.Rules, PasswordRule(p))
	}
	u.Rules = append(u.Rules, rights...)
	return u
}

// SentinelClientPermissions returns the permissions that client libraries need on a sentinel to find and follow
// the master. PUBLISH is excluded, because a forged hello could change the master.
func SentinelClientPermissions() []string {
	return []string{"allchannels", "+ping", "+role", "+info", "+client|setname", "+client|id",
		"+subscribe", "+psubscribe", "+unsubscribe", "+punsubscribe",
		"+sentinel|get-master-addr-by-name", "+sentinel|master", "+sentinel|masters", "+sentinel|replicas", "+sentinel|slaves", "+sentinel|sentinels"}
}

// SetUsers sets each user atomically and deletes the users in gone. New permissions apply from a
// client's next command, and deleted users are disconnected.
func (c conn) SetUsers(ctx context.Context, users []User, gone []string) error {
	var commands [][]any
	add := func(words ...string) {
		args := command("ACL")
		for _, word := range words {
			args = append(args, word)
		}
		commands = append(commands, args)
	}
	for _, u := range users {
		add(slices.Concat([]string{"SETUSER", u.Name}, u.Rules)...)
	}
	if len(gone) > 0 {
		add(slices.Concat([]string{"DELUSER"}, gone)...)
	}
	if len(commands) == 0 {
		return nil
	}
	replies, err := c.pipeline(ctx, commands...)
	for _, r := range replies {
		if err == nil {
			err = c.wrapError("ACL", r.Err())
		}
	}
	return err
}

// Users returns each user's rules from ACL LIST, including password hashes.
func (c conn) Users(ctx context.Context) (map[string]string, error) {
	reply, err := c.do(ctx, "ACL", "LIST")
	list, _ := reply.([]any)
	users := map[string]string{}
	for _, line := range list {
		name, rules, _ := strings.Cut(strings.TrimPrefix(text(line), "user "), " ")
		users[name] = rules
	}
	return users, err
}
