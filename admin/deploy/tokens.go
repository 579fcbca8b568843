package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// operatorConsul returns a client with the operator token. Until that exists, it uses the management token.
func (s *session) operatorConsul() (*consul.Client, error) {
	token, err := secret.ReadPrivate(s.TokenFile(policy.RoleOperator))
	switch {
	case errors.Is(err, fs.ErrNotExist), !s.usesTokens():
		return s.entry.consul, nil
	case err != nil:
		return nil, err
	}
	return s.entry.consul.As(strings.TrimSpace(string(token)))
}

// admin returns a client for a command that an operator would type. The audit log records args as its arguments, in
// place of those of the deployment.
func (s *session) admin(args ...string) (*admin.Client, error) {
	client, err := s.operatorConsul()
	caller := s.caller
	caller.Args = args
	return &admin.Client{Target: admin.Fleet{Name: s.Fleet, Client: client, KeyFile: s.KeyFile()}, Caller: caller,
		Dialer: s.entry.ssh, StartsProxies: s.startsProxies(), KeepsAdopted: true}, err
}

// startsProxies reports whether a host runs a proxy for all groups. One that join_flags limits to some groups has
// registered by the time the spec is applied.
func (s *session) startsProxies() bool {
	return slices.ContainsFunc(s.all, func(h *host) bool { return h.Has(specfile.RoleProxy) && !hasJoinFlag(h.Host, "--group") })
}

// policies returns a policy for each daemon, and those for people.
func (s *session) policies(ctx context.Context) (all []policy.Policy, err error) {
	var nodes []policy.Node
	for _, h := range s.hosts.Hosts {
		node := policy.Node{Name: h.Name}
		if node.Consul, err = s.consulName(ctx, h.Name); err != nil {
			return nil, fmt.Errorf("%s: %w", h.Name, err)
		}
		nodes = append(nodes, node)
		for _, role := range s.tokenRoles(h) {
			all = append(all, policy.OfNode(s.Fleet, role, node))
		}
	}
	return append(all, policy.Operator(s.Fleet, nodes...), policy.Viewer(s.Fleet), policy.Recovery(s.Fleet, nodes...)), nil
}

// grant creates the missing policies and tokens, and reports whether it changed any. In an existing Consul, it updates
// outdated policies only if update is set.
func (s *session) grant(ctx context.Context, update bool) (changed bool, err error) {
	if !s.usesTokens() {
		return false, nil
	}
	policies, err := s.policies(ctx)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(policies, func(p policy.Policy) bool { return !exists(s.TokenFile(p.Title())) }) {
		s.ui.Progress("Consul: create the policies and tokens")
	}
	var changes atomic.Int32
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(8)
	for _, p := range policies {
		group.Go(func() error {
			g := setup.Grant{Policy: p, File: s.TokenFile(p.Title())}
			err := consul.WithRetry(ctx, nil, func(ctx context.Context) error { return g.Create(ctx, s.entry.consul) })
			switch {
			case err != nil:
				return err
			case g.NewToken:
				changes.Add(1)
				if err := s.awaitToken(ctx, g.File); err != nil {
					return err
				}
			}
			if !g.Differs || !s.managesConsul() && !update {
				return nil
			}
			changes.Add(1)
			return s.updatePolicy(ctx, p)
		})
	}
	err = group.Wait()
	return changes.Load() > 0, err
}

// updatePolicy replaces a policy's rules, and waits until they apply where its token is used. A Consul client caches
// the old ones, by default for 30 s.
func (s *session) updatePolicy(ctx context.Context, p policy.Policy) error {
	token, err := secret.ReadPrivate(s.TokenFile(p.Title()))
	if err != nil {
		return err
	}
	user := s.where(func(h *host) bool { return h.Name == cmp.Or(p.Node, s.entry.Name) })[0]
	client, err := user.consul.As(strings.TrimSpace(string(token)))
	if err != nil {
		return err
	}
	return s.step("Consul", "update the policy "+p.Name(), func() error {
		rules := consul.Policy{Name: p.Name(), Description: p.Description(), Rules: p.HCL()}
		if err := s.entry.consul.UpdatePolicy(ctx, rules); err != nil {
			return err
		}
		return poll(ctx, consulTimeout, func() error {
			missing, err := client.Missing(ctx, p.Permissions()[:min(len(p.Rules), consul.MaxPermissions)])
			if len(missing) > 0 {
				return fmt.Errorf("the Consul agent on %s still denies %s", user.Name, missing[0])
			}
			return err
		})
	})
}

// awaitToken waits until each Consul server accepts a new token. A follower rejects it until it has applied the write.
func (s *session) awaitToken(ctx context.Context, file string) error {
	token, err := secret.ReadPrivate(file)
	if err != nil {
		return err
	}
	return each(s.where(func(h *host) bool { return h.consul != nil && h.Has(specfile.RoleConsulServer) }), func(h *host) error {
		client, err := h.consul.As(strings.TrimSpace(string(token)))
		if err != nil {
			return err
		}
		return poll(ctx, consulTimeout, func() error { _, err := client.Members(ctx); return err })
	})
}

// revoke deletes a host's tokens for these roles. Their files may be in another copy of the directory.
func (s *session) revoke(ctx context.Context, name string, roles []string) error {
	for _, role := range roles {
		if err := s.entry.consul.Revoke(ctx, policy.OfNode(s.Fleet, role, policy.Node{Name: name}).Name()); err != nil {
			return err
		}
		if err := os.Remove(s.tokenFile(role, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
