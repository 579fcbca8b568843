package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// RoleListRequest is the request of [ListRoles].
type RoleListRequest struct{}

// RoleList is the JSON of `role list`.
type RoleList struct {
	Fleet string `json:"fleet"`
	// ACL is false if Consul has no ACLs, and so no tokens.
	ACL    bool        `json:"acl"`
	Tokens []RoleToken `json:"tokens"`
}

// RoleToken is a Consul token that has a role in the fleet.
type RoleToken struct {
	rbac.Holder
	// Expires is omitted if the token never expires.
	Expires time.Time `json:"expires,omitzero"`
}

// ListRoles lists the tokens that have a role. A role is a set of permissions, whatever policies grant them, so it has
// Consul evaluate each token.
func ListRoles(ctx context.Context, c *admin.Client, _ RoleListRequest, ui admin.UI) (_ *RoleList, err error) {
	s := c.Begin("role list", ui)
	defer s.End(&err)
	if err := s.Connect(); err != nil {
		return nil, err
	}
	tokens, err := s.Consul.Tokens(ctx)
	switch {
	case errors.Is(err, consul.ErrNoACL):
		return &RoleList{Fleet: s.Fleet, Tokens: []RoleToken{}}, nil
	case errors.Is(err, consul.ErrDenied), slices.ContainsFunc(tokens, func(t consul.Token) bool { return t.Secret == "<hidden>" }):
		return nil, &admin.Error{Code: admin.ExitFailed, Err: errors.New(`listing roles needs a Consul token with acl = "write"`),
			Next: "pass a management token: redfleet role list --token-file management.token"}
	case err != nil:
		return nil, err
	}
	all := make([]RoleToken, len(tokens))
	var queries errgroup.Group
	queries.SetLimit(admin.MaxQueries)
	for i, token := range tokens {
		queries.Go(func() error {
			client, err := s.Consul.As(token.Secret)
			if err == nil {
				all[i].Holder, err = rbac.Of(ctx, client, s.Fleet)
			}
			if err != nil && !errors.Is(err, consul.ErrDenied) { // a token that has just expired has no role
				return fmt.Errorf("checking the token with accessor %s: %w", token.Accessor, err)
			}
			all[i].Expires = token.Expires
			return nil
		})
	}
	if err := queries.Wait(); err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, RoleToken.Stranger)
	slices.SortFunc(all, func(a, b RoleToken) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Accessor, b.Accessor))
	})
	return &RoleList{Fleet: s.Fleet, ACL: true, Tokens: all}, nil
}
