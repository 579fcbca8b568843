package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/role"
)

// standing is what a verb has found out about its token. It protects nothing: Consul and the coordinator do.
type standing struct {
	admitted bool
	// named is the fleet, where a file names it.
	named string
	// holder is set where the token may write no request, and asks the coordinator.
	holder *role.Holder
	// anyGroup: the verb names no group, and makes do with own, those that the token opens.
	anyGroup bool
	own      []string
}

// verbOf is the verb with the role that it needs; false for one that has none.
func verbOf(cmd *cobra.Command) (role.Verb, bool) {
	if cmd == nil {
		return role.Verb{}, false
	}
	return role.Named(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" "))
}

// admit refuses a verb that the token's role does not cover, before it shows or asks anything. unread is why the token
// could not read the whole fleet; one that could is shown what it asks to see.
func (c *connection) admit(unread error) error {
	v, known := verbOf(c.cmd)
	if !known || c.admitted || v.Needs == role.Viewer && (unread == nil || !c.anyGroup) {
		return nil
	}
	h, name, err := c.whoHolds()
	if err != nil {
		return cmp.Or(unread, err)
	}
	if c.admitted = true; h == nil {
		return nil
	}
	if c.holder = h; h.May(v) {
		return nil
	}
	groups := []string{c.group}
	if c.anyGroup {
		groups = slices.Sorted(maps.Keys(h.Groups))
	}
	if c.own = slices.DeleteFunc(groups, func(group string) bool { return !h.May(v, group) }); len(c.own) > 0 {
		c.filed = true
		return nil
	}
	if dry, _ := c.cmd.Flags().GetBool("dry-run"); unread == nil && (dry || v.Reads) {
		return nil
	}
	return lacks(*h, name, v, c.group, unread)
}

// whoHolds is nil for a token that writes requests or the spec by itself. Where it has only a part of an admin's rights, Consul names the one that is missing.
func (c *connection) whoHolds() (_ *role.Holder, name string, err error) {
	if name = c.named; name == "" {
		if name, err = c.fleetName(); err != nil {
			return nil, name, err
		}
	}
	client, err := c.client()
	if err != nil {
		return nil, name, err
	}
	missing, err := client.Missing(c.context(), role.Changes(name))
	if !errors.Is(err, consul.ErrDenied) && len(missing) < len(role.Changes(name)) { // a web server before Consul need not pass this call on
		return nil, name, nil
	}
	h, err := role.Of(c.context(), client, name)
	return &h, name, err
}

// roleError is a refusal for want of a role.
type roleError struct {
	verb  role.Verb
	group string
	has   role.Role
	// denied names a right that is missing.
	denied error
}

func lacks(h role.Holder, name string, v role.Verb, group string, denied error) error {
	if !v.OfGroup {
		group = ""
	}
	if denied == nil {
		right := consul.Right{Resource: "key", Name: fleet.KeysOf(name).Desk(fleet.Desk{Group: group}), Access: "write"}
		if v.Needs == role.Admin {
			right = role.Changes(name)[0]
		}
		denied = &consul.DeniedError{Accessor: h.Accessor, Rights: []consul.Right{right}}
	}
	return &roleError{verb: v, group: group, has: h.In(group), denied: denied}
}

func (e *roleError) Error() string {
	return fmt.Sprintf("this needs the role %s %s, where this token has %s; nothing was changed: %v", e.verb.Needs, scope(e.group), cmp.Or(string(e.has), "none"), e.denied)
}

func (e *roleError) Unwrap() error { return e.denied }

func scope(group string) string {
	if group == "" {
		return "in the whole fleet"
	}
	return "in group " + group
}

// howToGet is the command that makes a token with a role.
func howToGet(r role.Role, group string) string {
	if group != "" {
		group = " --group " + group
	}
	return fmt.Sprintf("redfleet role policy %s%s --create FILE --name WHO", r, group)
}
