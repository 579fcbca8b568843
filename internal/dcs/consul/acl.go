package consul

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

// Policy is an ACL policy of Consul.
type Policy struct {
	Name        string
	Description string
	// Rules is HCL.
	Rules string
}

// Token is an ACL token. Its Secret is never printed by redfleet, only written to
// files of mode 0600 (promise secrets-stay-secret).
type Token struct {
	Accessor    string
	Secret      string
	Description string
	Policies    []string
	// Expires is zero if the token never expires.
	Expires time.Time
}

// ReadPolicy looks up a policy by name. It needs `acl read`, and returns ErrNoACL if ACLs are
// disabled.
func (c *Client) ReadPolicy(ctx context.Context, name string) (p Policy, found bool, err error) {
	err = c.call(ctx, "reading the ACL policy "+name, func(ctx context.Context) error {
		got, _, err := c.api.ACL().PolicyReadByName(name, queryOptions(ctx))
		if got != nil {
			p, found = Policy{Name: got.Name, Description: got.Description, Rules: got.Rules}, true
		}
		return err
	})
	return p, found, err
}

// CreatePolicy creates a policy, or fails if the name exists. It needs `acl write`.
func (c *Client) CreatePolicy(ctx context.Context, p Policy) error {
	return c.call(ctx, "creating the ACL policy "+p.Name, func(ctx context.Context) error {
		_, _, err := c.api.ACL().PolicyCreate(&api.ACLPolicy{Name: p.Name, Description: p.Description, Rules: p.Rules}, writeOptions(ctx))
		return err
	})
}

// UpdatePolicy replaces the rules of an existing policy. It needs `acl write`.
func (c *Client) UpdatePolicy(ctx context.Context, p Policy) error {
	return c.call(ctx, "updating the ACL policy "+p.Name, func(ctx context.Context) error {
		old, _, err := c.api.ACL().PolicyReadByName(p.Name, queryOptions(ctx))
		if old != nil {
			old.Description, old.Rules = p.Description, p.Rules
			_, _, err = c.api.ACL().PolicyUpdate(old, writeOptions(ctx))
		}
		return err
	})
}

// Revoke deletes the named policy and the token with that description, if they exist. It needs `acl write`.
func (c *Client) Revoke(ctx context.Context, name string) error {
	token, found, err := c.FindToken(ctx, name)
	if err != nil {
		return err
	}
	return c.call(ctx, "deleting the ACL token and policy "+name, func(ctx context.Context) error {
		if found {
			if _, err := c.api.ACL().TokenDelete(token.Accessor, writeOptions(ctx)); err != nil {
				return err
			}
		}
		policy, _, err := c.api.ACL().PolicyReadByName(name, queryOptions(ctx))
		if policy != nil {
			_, err = c.api.ACL().PolicyDelete(policy.ID, writeOptions(ctx))
		}
		return err
	})
}

// Bootstrap makes secret the first management token of a new cluster. It needs MinVersionForACLSetup.
func (c *Client) Bootstrap(ctx context.Context, secret string) error {
	return c.call(ctx, "bootstrapping Consul's ACLs", func(ctx context.Context) error {
		_, err := c.api.Raw().Write("/v1/acl/bootstrap", api.BootstrapRequest{BootstrapSecret: secret}, nil, writeOptions(ctx))
		return err
	})
}

// ResetIndex returns the index in a refusal of Bootstrap, or "". Bootstrap succeeds again if the leader has that index in
// the file acl-bootstrap-reset of its data directory.
func ResetIndex(refusal error) string {
	_, index, _ := strings.Cut(fmt.Sprint(refusal), "reset index: ")
	return index[:len(index)-len(strings.TrimLeft(index, "0123456789"))]
}

// RevokeOtherBootstrapTokens deletes the management tokens that Bootstrap has created, except the client's own.
func (c *Client) RevokeOtherBootstrapTokens(ctx context.Context) error {
	own, err := c.OwnToken(ctx)
	if err != nil {
		return err
	}
	return c.call(ctx, "deleting earlier management tokens", func(ctx context.Context) error {
		list, _, err := c.api.ACL().TokenList(queryOptions(ctx))
		for _, t := range list {
			if err == nil && t.Description == own.Description && t.AccessorID != own.Accessor {
				_, err = c.api.ACL().TokenDelete(t.AccessorID, writeOptions(ctx))
			}
		}
		return err
	})
}

// GrantAnonymous adds a policy to the requests that have no token, and creates it if necessary. It needs `acl write`.
func (c *Client) GrantAnonymous(ctx context.Context, p Policy) error {
	_, found, err := c.ReadPolicy(ctx, p.Name)
	if err == nil && !found {
		err = c.CreatePolicy(ctx, p)
	}
	if err != nil {
		return err
	}
	return c.call(ctx, "updating the anonymous token", func(ctx context.Context) error {
		token, _, err := c.api.ACL().TokenRead("00000000-0000-0000-0000-000000000002", queryOptions(ctx))
		if err == nil {
			token.Policies = append(token.Policies, &api.ACLTokenPolicyLink{Name: p.Name}) // Consul removes duplicates
			_, _, err = c.api.ACL().TokenUpdate(token, writeOptions(ctx))
		}
		return err
	})
}

// MinVersionForDNSToken is the first version that has a token for DNS alone.
const MinVersionForDNSToken = "1.17.0"

// SetDNSToken sets the token with which the Consul agent answers DNS queries. It needs `agent write`.
func (c *Client) SetDNSToken(ctx context.Context, secret string) error {
	return c.call(ctx, "setting the Consul agent's DNS token", func(ctx context.Context) error {
		_, err := c.api.Agent().UpdateDNSToken(secret, writeOptions(ctx))
		return err
	})
}

// SetAgentToken sets the token that the Consul agent uses for its own node. It needs `agent write`.
func (c *Client) SetAgentToken(ctx context.Context, secret string) error {
	return c.call(ctx, "setting the Consul agent's token", func(ctx context.Context) error {
		_, err := c.api.Agent().UpdateAgentACLToken(secret, writeOptions(ctx))
		return err
	})
}

// FindToken looks up a token, including its secret, by description. It needs `acl write`; with only
// `acl read`, Consul hides the secret.
func (c *Client) FindToken(ctx context.Context, description string) (t Token, found bool, err error) {
	err = c.call(ctx, "looking up the ACL token "+description, func(ctx context.Context) error {
		list, _, err := c.api.ACL().TokenList(queryOptions(ctx))
		if err != nil {
			return err
		}
		for _, entry := range list {
			if entry.Description != description {
				continue
			}
			full, _, err := c.api.ACL().TokenRead(entry.AccessorID, queryOptions(ctx))
			if err != nil {
				return err
			}
			t, found = tokenOf(full), true
			return nil
		}
		return nil
	})
	return t, found, err
}

// Tokens returns all tokens, without their policies. Like FindToken, it needs `acl write` for their secrets.
func (c *Client) Tokens(ctx context.Context) (all []Token, err error) {
	err = c.call(ctx, "listing the ACL tokens", func(ctx context.Context) error {
		list, _, err := c.api.ACL().TokenList(queryOptions(ctx))
		for _, t := range list {
			all = append(all, tokenOf(&api.ACLToken{AccessorID: t.AccessorID, SecretID: t.SecretID,
				Description: t.Description, ExpirationTime: t.ExpirationTime}))
		}
		return err
	})
	return all, err
}

// CreateToken creates a token with the named policy, and returns it with its secret. It needs `acl
// write`.
func (c *Client) CreateToken(ctx context.Context, description, policy string) (t Token, err error) {
	err = c.call(ctx, "creating the ACL token "+description, func(ctx context.Context) error {
		created, _, err := c.api.ACL().TokenCreate(&api.ACLToken{
			Description: description, Policies: []*api.ACLTokenPolicyLink{{Name: policy}},
		}, writeOptions(ctx))
		if err == nil {
			t = tokenOf(created)
		}
		return err
	})
	return t, err
}

// OwnToken returns the client's token without its secret. It fails with ErrDenied for an unknown or
// expired token, and ErrNoACL if ACLs are disabled.
func (c *Client) OwnToken(ctx context.Context) (t Token, err error) {
	err = c.call(ctx, "looking up the token in Consul", func(ctx context.Context) error {
		own, _, err := c.api.ACL().TokenReadSelf(queryOptions(ctx))
		if err == nil {
			t = tokenOf(own)
			t.Secret = ""
		}
		return err
	})
	return t, err
}

func tokenOf(t *api.ACLToken) Token {
	out := Token{Accessor: t.AccessorID, Secret: t.SecretID, Description: t.Description}
	if t.ExpirationTime != nil {
		out.Expires = *t.ExpirationTime
	}
	for _, p := range t.Policies {
		out.Policies = append(out.Policies, p.Name)
	}
	return out
}
