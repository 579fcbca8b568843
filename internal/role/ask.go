package role

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// anonymous is the accessor that every Consul has for who has no token.
const anonymous = "00000000-0000-0000-0000-000000000002"

// Of asks Consul who the client's token is in a fleet. consul.ErrDenied: Consul does not know it, or it has ended.
func Of(ctx context.Context, c *consul.Client, name string) (Holder, error) {
	h := Holder{Groups: map[string]Role{}}
	token, err := c.OwnToken(ctx)
	if errors.Is(err, consul.ErrNoACL) {
		h.Fleet = Admin
		return h, nil
	}
	if errors.Is(err, consul.ErrDenied) { // Consul describes none to who sends none; one that it does not know fails below
		token, err = consul.Token{Description: "Anonymous Token", Accessor: anonymous}, nil
	}
	if err != nil {
		return h, err
	}
	h.Name, h.Accessor = token.Description, token.Accessor
	k := fleet.KeysOf(name)
	var looks []consul.Right
	for _, key := range k.Open() {
		looks = append(looks, right(key, "read"))
	}
	operates, changes := []consul.Right{right(k.Desk(fleet.Desk{}), "write")}, Changes(name)
	missing, err := c.Missing(ctx, slices.Concat(looks, operates, changes))
	if err != nil {
		return h, err
	}
	for i, needs := range [][]consul.Right{nil, operates, changes} {
		if !slices.ContainsFunc(slices.Concat(looks, needs), func(r consul.Right) bool { return slices.Contains(missing, r) }) {
			h.Fleet = All()[i]
		}
	}
	if h.Fleet == Admin {
		return h, nil
	}
	return h, h.inGroups(ctx, c, k)
}

// inGroups finds the folders that the token opens: Consul leaves the others out of a list.
func (h Holder) inGroups(ctx context.Context, c *consul.Client, k fleet.Keys) error {
	keys, err := c.OpenKeys(ctx, k.Folders())
	if err != nil {
		return err
	}
	var groups []string
	for _, key := range keys {
		if group, _, _ := strings.Cut(strings.TrimPrefix(key, k.Folders()), "/"); key == k.Excerpt(group) {
			groups = append(groups, group)
		}
	}
	for some := range slices.Chunk(groups, consul.MaxRights/2) {
		var rights []consul.Right
		for _, group := range some {
			rights = append(rights, right(k.Desk(fleet.Desk{Group: group}), "write"), right(k.Desk(fleet.Desk{Group: group, Admin: true}), "write"))
		}
		missing, err := c.Missing(ctx, rights)
		if err != nil {
			return err
		}
		for i, group := range some {
			r := Admin
			if slices.Contains(missing, rights[2*i]) {
				r = Viewer
			} else if slices.Contains(missing, rights[2*i+1]) {
				r = Operator
			}
			if !h.Fleet.Covers(r) {
				h.Groups[group] = r
			}
		}
	}
	return nil
}

// Changes are the rights that make a fleet's admin. Who may write a request can write one of any kind, so all other roles ask at a desk.
func Changes(name string) []consul.Right {
	k := fleet.KeysOf(name)
	return []consul.Right{right(k.Spec(), "write"), right(k.Requests(), "write")}
}

func right(key, access string) consul.Right {
	return consul.Right{Resource: "key", Name: key, Access: access}
}
