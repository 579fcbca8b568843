package deploy

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
)

// sessionTimeout covers the time that Consul takes to notice a stopped proxy.
const sessionTimeout = time.Minute

func changeReplace(h *host) string { return "take the place of " + h.Replaces }

// isRemoving reports whether an operation on the node is unfinished.
func isRemoving(state fleet.State, node string) bool {
	return slices.ContainsFunc(operation.Open(state), func(op fleet.Operation) bool { return op.Node == node })
}

// replacing reports whether anything is left of the host that h replaces.
func (r *run) replacing(h *host) bool {
	old := h.Replaces
	_, member := r.members[old]
	_, proxy := r.state.Proxies[old]
	return old != "" && (member || proxy || len(r.issuedRoles(old)) > 0 || len(groupsOf(specOf(r.state), old)) > 0 || isRemoving(r.state, old))
}

// replace moves the instances of a dead host to h, and removes the dead host from the fleet and from Consul.
func (r *run) replace(ctx context.Context, h *host) error {
	return r.step(h.Name, changeReplace(h), func() error {
		if err := r.retire(ctx, h.Replaces); err != nil {
			return err
		}
		state, err := r.load(ctx)
		if err != nil {
			return err
		}
		if len(groupsOf(specOf(state), h.Replaces)) == 0 { // an earlier run may have submitted the operation
			return poll(ctx, r.request.Timeout, func() error {
				state, err := r.load(ctx)
				if err == nil && isRemoving(state, h.Replaces) {
					return errors.New("the operation has not finished; see: redfleet operations")
				}
				return err
			})
		}
		client, err := r.admin()
		if err != nil {
			return err
		}
		request := param.Defaults[admin.NodeRemoveRequest]()
		request.Node, request.Yes, request.Waiting = h.Replaces, true, admin.Waiting{Wait: true, Timeout: r.request.Timeout}
		if h.Has(specfile.RoleNode) {
			request.ReplaceWith = h.Name
		}
		_, err = client.NodeRemove(ctx, request, r.ui)
		return err
	})
}

// retire removes a stopped host from Consul and from the list of proxies, and revokes its tokens.
func (s *session) retire(ctx context.Context, name string) error {
	if s.managesConsul() {
		members, err := s.entry.consul.Members(ctx)
		if _, listed := members[name]; listed {
			err = s.entry.consul.Prune(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	if err := s.forgetProxy(ctx, name); err != nil {
		return err
	}
	if err := s.revoke(ctx, name, nil); err != nil {
		return err
	}
	return os.RemoveAll(s.path("consul/" + name))
}

func (s *session) forgetProxy(ctx context.Context, name string) error {
	client, err := s.admin()
	if err != nil {
		return err
	}
	return poll(ctx, sessionTimeout, func() error {
		_, err := client.ProxyForget(ctx, admin.ProxyForgetRequest{Name: name}, s.ui)
		return err
	})
}

// dropFormerRoles removes what Consul still has of the roles that a host has given up.
func (r *run) dropFormerRoles(ctx context.Context, h *host) error {
	if slices.Contains(h.plan.disable, specfile.RoleProxy) || !h.Has(specfile.RoleProxy) && slices.Contains(r.issuedRoles(h.Name), policy.RoleProxy) {
		if err := r.forgetProxy(ctx, h.Name); err != nil {
			return err
		}
	}
	return r.revoke(ctx, h.Name, r.tokenRoles(h.Host))
}
