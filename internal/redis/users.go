package redis

import (
	"context"
	"slices"
	"strings"
)

// User is one of an instance's ACL, whole: its rules begin with nothing.
type User struct {
	Name  string
	Rules []string
}

// NewUser is one that is on, with these passwords and rights and no others.
func NewUser(name string, passwords, rights []string) User {
	// What reset leaves of the channels is a setting's to say.
	u := User{Name: name, Rules: []string{"reset", "on", "resetchannels"}}
	for _, p := range passwords {
		u.Rules = append(u.Rules, PasswordRule(p))
	}
	u.Rules = append(u.Rules, rights...)
	return u
}

// AsksSentinel are the rights of an application on a sentinel: what client libraries send to find the master and to
// hear of a new one. PUBLISH is not among them: by a hello it could name a master.
func AsksSentinel() []string {
	return []string{"allchannels", "+ping", "+role", "+info", "+client|setname", "+client|id",
		"+subscribe", "+psubscribe", "+unsubscribe", "+punsubscribe",
		"+sentinel|get-master-addr-by-name", "+sentinel|master", "+sentinel|masters", "+sentinel|replicas", "+sentinel|slaves", "+sentinel|sentinels"}
}

// SetUsers makes users, each in one step, and takes others away. Who is logged in as one that stays has its new rights
// with the next command; the connections of one that goes end.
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
			err = c.fail("ACL", r.Err())
		}
	}
	return err
}

// Users are all of an instance by their names, each in the words of its engine, with the hashes of its passwords.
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
