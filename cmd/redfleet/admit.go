package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
)

// standing caches what a command knows about its token's permissions. It is advisory: Consul and
// the coordinator enforce access.
type standing struct {
	admitted bool
	// named is the fleet name from a file, if any.
	named string
	// holder is set if the token cannot write requests and must submit them to the coordinator.
	holder *rbac.Holder
	// anyGroup is set if the command names no group and can be limited to own, the groups that the
	// token may access.
	anyGroup bool
	own      []string
}

// verbOf returns the role requirement of cmd, or false if it has none.
func verbOf(cmd *cobra.Command) (rbac.Verb, bool) {
	if cmd == nil {
		return rbac.Verb{}, false
	}
	return rbac.Named(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" "))
}

// admit rejects a command that the token's role does not allow, before any output or prompt. unread
// is the error from reading the whole fleet; if it is nil, read-only use is always allowed.
func (c *connection) admit(unread error) error {
	v, known := verbOf(c.cmd)
	if !known || c.admitted || v.Needs == rbac.Viewer && (unread == nil || !c.anyGroup) {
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

// whoHolds returns the token's roles, or nil if it can write requests or the spec directly. If such
// a token has only some admin permissions, Consul reports the missing one later.
func (c *connection) whoHolds() (_ *rbac.Holder, name string, err error) {
	if name = c.named; name == "" {
		if name, err = c.fleetName(); err != nil {
			return nil, name, err
		}
	}
	client, err := c.client()
	if err != nil {
		return nil, name, err
	}
	missing, err := client.Missing(c.context(), rbac.Changes(name))
	if !errors.Is(err, consul.ErrDenied) && len(missing) < len(rbac.Changes(name)) { // a reverse proxy may not forward this call
		return nil, name, nil
	}
	h, err := rbac.Of(c.context(), client, name)
	return &h, name, err
}

// roleError reports that the token lacks a required role.
type roleError struct {
	verb  rbac.Verb
	group string
	has   rbac.Role
	// denied names a missing permission.
	denied error
}

func lacks(h rbac.Holder, name string, v rbac.Verb, group string, denied error) error {
	if !v.OfGroup {
		group = ""
	}
	if denied == nil {
		right := consul.Right{Resource: "key", Name: fleet.KeysOf(name).Desk(fleet.Desk{Group: group}), Access: "write"}
		if v.Needs == rbac.Admin {
			right = rbac.Changes(name)[0]
		}
		denied = &consul.DeniedError{Accessor: h.Accessor, Rights: []consul.Right{right}}
	}
	return &roleError{verb: v, group: group, has: h.In(group), denied: denied}
}

func (e *roleError) Error() string {
	return fmt.Sprintf("this command needs the role %s %s, but this token has %s; nothing was changed: %v", e.verb.Needs, scope(e.group), cmp.Or(string(e.has), "none"), e.denied)
}

func (e *roleError) Unwrap() error { return e.denied }

func scope(group string) string {
	if group == "" {
		return "in the whole fleet"
	}
	return "in group " + group
}

// howToGet returns the command line that creates a token with role r.
func howToGet(r rbac.Role, group string) string {
	if group != "" {
		group = " --group " + group
	}
	return fmt.Sprintf("redfleet role policy %s%s --create FILE --name WHO", r, group)
}
