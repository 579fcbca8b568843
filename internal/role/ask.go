package role

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Of asks Consul who the client's token is in a fleet. consul.ErrDenied: Consul does not know it, or it has ended.
func Of(ctx context.Context, c *consul.Client, name string) (Holder, error) {
	h := Holder{Groups: map[string]Role{}}
	token, err := c.OwnToken(ctx)
	if errors.Is(err, consul.ErrNoACL) {
		h.Fleet = Admin
		return h, nil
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
	operates := append(slices.Clone(looks), right(k.Requests(), "write"))
	changes := append(slices.Clone(operates), right(k.Spec(), "write"))
	missing, err := c.Missing(ctx, changes)
	if err != nil {
		return h, err
	}
	for i, needs := range [][]consul.Right{looks, operates, changes} {
		if !slices.ContainsFunc(needs, func(r consul.Right) bool { return slices.Contains(missing, r) }) {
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
	keys, err := c.Keys(ctx, k.Folders())
	if err != nil {
		return err
	}
	var groups []string
	for _, key := range keys {
		if group, _, _ := strings.Cut(strings.TrimPrefix(key, k.Folders()), "/"); key == k.Excerpt(group) {
			groups = append(groups, group)
		}
	}
	for some := range slices.Chunk(groups, consul.MaxRights) {
		var rights []consul.Right
		for _, group := range some {
			rights = append(rights, right(k.Ask(group, ""), "write"))
		}
		missing, err := c.Missing(ctx, rights)
		if err != nil {
			return err
		}
		for i, group := range some {
			r := Operator
			if slices.Contains(missing, rights[i]) {
				r = Viewer
			}
			if !h.Fleet.Covers(r) {
				h.Groups[group] = r
			}
		}
	}
	return nil
}

func right(key, access string) consul.Right {
	return consul.Right{Resource: "key", Name: key, Access: access}
}
