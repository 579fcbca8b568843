package deploy

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
)

// sessionTimeout covers the time that Consul takes to notice a stopped proxy.
const sessionTimeout = time.Minute

// retiredPrefix has a key for each host name that was taken from a host. retired.sh reads it without a token.
const retiredPrefix = "redfleet-retired/"

// retiredValue returns the value for a name that now belongs to the host at address, or to none.
func retiredValue(address string) string { return "address=" + address }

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
	if old == "" {
		return false
	}
	isNode := len(groupsOf(specOf(r.state), old)) > 0 || isRemoving(r.state, old)
	return member || proxy || isNode || len(r.issuedRoles(old)) > 0
}

// takesName reports whether h is a new host with the name of a dead one.
func (r *run) takesName(h *host) bool {
	old, taken := r.members[h.Name]
	return taken && !old.Alive && !h.facts.has(consulDataFile)
}

// reassignNames shuts out the dead hosts whose names new ones take, and admits the hosts that were retired earlier.
func (r *run) reassignNames(ctx context.Context) error {
	if len(r.members) == 0 {
		return nil
	}
	retired, err := r.entry.consul.List(ctx, retiredPrefix)
	if err != nil {
		return err
	}
	return inTurn(r.all, func(h *host) (err error) {
		outdated := func(e consul.Entry) bool {
			return e.Key == retiredPrefix+h.Name && string(e.Value) != retiredValue(h.Address)
		}
		switch {
		case r.takesName(h):
			if err = r.shutOut(ctx, h.Name, h.Address); err == nil {
				err = r.entry.consul.Prune(ctx, h.Name)
			}
		case slices.ContainsFunc(retired, outdated) && !h.moves(): // a moving host would stop itself
			_, err = r.entry.consul.Txn(ctx, consul.Set(retiredPrefix+h.Name, []byte(retiredValue(h.Address))))
		}
		return err
	})
}

// shutOut keeps a dead host from rejoining Consul, and makes it stop itself if it returns. address has its name from now on.
func (s *session) shutOut(ctx context.Context, name, address string) error {
	if err := s.assignName(ctx, name, address); err != nil {
		return err
	}
	return s.replaceGossipKey(ctx)
}

// assignName makes every host with this name stop itself, except the one at address.
func (s *session) assignName(ctx context.Context, name, address string) error {
	err := s.entry.consul.GrantAnonymous(ctx, consul.Policy{Name: "redfleet-retired", Description: "redfleet: lets a replaced host find out",
		Rules: fmt.Sprintf("key_prefix %q { policy = \"read\" }", retiredPrefix)})
	if err == nil {
		_, err = s.entry.consul.Txn(ctx, consul.Set(retiredPrefix+name, []byte(retiredValue(address))))
	}
	return err
}

func (s *session) replaceGossipKey(ctx context.Context) error {
	s.setSecret(gossipSecret, newGossipKey())
	if err := s.saveSecrets(); err != nil {
		return err
	}
	return poll(ctx, consulTimeout, func() error {
		return s.entry.consul.UseGossipKey(ctx, strings.TrimSpace(string(s.secrets[gossipSecret])))
	})
}

// removeDead removes a dead host from Consul and from its groups. successor, if not empty, gets its instances.
func (s *session) removeDead(ctx context.Context, name, successor string, timeout time.Duration) error {
	if s.managesConsul() {
		if err := s.shutOut(ctx, name, "none"); err != nil {
			return err
		}
	}
	if err := s.retire(ctx, name); err != nil {
		return err
	}
	state, err := s.load(ctx)
	if err != nil {
		return err
	}
	if len(groupsOf(specOf(state), name)) == 0 { // an earlier run may have submitted the operation
		return s.awaitOperations(ctx, timeout, func(op fleet.Operation) bool { return op.Node == name })
	}
	args := []string{name}
	if successor != "" {
		args = append(args, "--replace-with="+successor)
	}
	client, err := s.admin(args...)
	if err != nil {
		return err
	}
	request := param.Defaults[ops.NodeRemoveRequest]()
	request.Node = name
	request.ReplaceWith = successor
	request.Yes = true
	request.Waiting = admin.Waiting{Wait: true, Timeout: timeout}
	_, err = ops.NodeRemove(ctx, client, request, s.ui)
	return err
}

// awaitOperations waits until none of the selected operations is open, and reports what they are waiting for.
func (s *session) awaitOperations(ctx context.Context, timeout time.Duration, selected func(fleet.Operation) bool) error {
	var shown string
	return poll(ctx, timeout, func() error {
		state, err := s.load(ctx)
		open := operation.Open(state)
		i := slices.IndexFunc(open, selected)
		if err != nil || i < 0 {
			return err
		}
		if progress := kinds.All().DescribeProgress(open[i]); progress != shown {
			shown = progress
			s.ui.Progress(progress)
		}
		return fmt.Errorf("operation %s has not finished (%s); see: redfleet operations", open[i].ID, shown)
	})
}

// replace moves the instances of a dead host to h.
func (r *run) replace(ctx context.Context, h *host) error {
	successor := ""
	if h.Has(specfile.RoleNode) {
		successor = h.Name
	}
	if err := r.awaitOperations(ctx, r.request.Timeout, changesSettings); err != nil { // a removal does not overtake them
		return err
	}
	return r.step(h.Name, changeReplace(h), func() error { return r.removeDead(ctx, h.Replaces, successor, r.request.Timeout) })
}

// stillKnows is the note on a dead host that was removed.
func (d *directory) stillKnows(name string) string {
	text := "stops itself if it starts again and reaches a Consul server, but still knows"
	if !d.managesConsul() {
		text = "must not start again, because it would replicate its groups; it still knows"
	}
	return fmt.Sprintf("%s %s passwords and keys; to replace them, run: redfleet deploy %s --rotate-secrets", name, text, escape.Shell(d.Dir))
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
	if err := s.revoke(ctx, name, s.allTokenRoles()); err != nil {
		return err
	}
	return os.RemoveAll(s.secretPath("consul/" + name))
}

func (s *session) forgetProxy(ctx context.Context, name string) error {
	client, err := s.admin(name)
	if err != nil {
		return err
	}
	return poll(ctx, sessionTimeout, func() error {
		_, err := spec.ProxyForget(ctx, client, spec.ProxyForgetRequest{Name: name}, s.ui)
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
	needed := func(role string) bool { return slices.Contains(r.tokenRoles(h.Host), role) }
	return r.revoke(ctx, h.Name, slices.DeleteFunc(r.issuedRoles(h.Name), needed))
}
