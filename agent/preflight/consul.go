package preflight

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
)

type consulFact struct {
	leader string
	err    error
	// tooOld is set if the local Consul agent is older than redfleet supports.
	tooOld error
}

func gatherConsul(ctx context.Context, in *Input) (consulFact, error) {
	if in.Consul == nil {
		return consulFact{err: in.ConsulErr}, nil
	}
	leader, err := in.Consul.Leader(ctx)
	f := consulFact{leader: leader, err: err}
	if err == nil {
		self, _ := in.Consul.Self(ctx) // the "rights" check reports a denied request
		f.tooOld = self.Require(consul.MinVersion)
	}
	return f, nil
}

func checkConsul(in *Input, f consulFact) Finding {
	if f.err != nil {
		return fail("start the Consul agent on this node, or set another address under [consul] in agent.toml",
			"%s: %v", in.Config.Consul.Address, f.err)
	}
	const upgrade = "upgrade Consul on its servers first, then on this node"
	switch {
	case f.tooOld != nil && in.Unattended: // a node that has joined already must still be able to get instances
		return warn(upgrade, "%v", f.tooOld)
	case f.tooOld != nil:
		return fail(upgrade, "%v", f.tooOld)
	case in.State != nil:
		return ok("%s is reachable; its leader is %s", in.Config.Consul.Address, f.leader)
	case errors.Is(in.StateErr, consul.ErrDenied):
		// This is expected: an agent's token may not read other nodes' reports.
		return ok("%s is reachable; its leader is %s. This token cannot read other nodes' reports: pass a viewer token with --token-file to check more",
			in.Config.Consul.Address, f.leader)
	}
	return warn("see the error", "%s is reachable, but the fleet's records cannot be read: %v", in.Config.Consul.Address, in.StateErr)
}

// permissionsFact lists the permissions that the agent's token lacks.
type permissionsFact struct {
	// node is the Consul agent's name.
	node    string
	asked   int
	missing []consul.Permission
	// skipped is the reason that Consul was not queried.
	skipped string
}

// gatherPermissions queries the permissions of the agent's token without exercising them (hazard K6).
func gatherPermissions(ctx context.Context, in *Input) (permissionsFact, error) {
	switch {
	case in.Consul == nil:
		return permissionsFact{skipped: "cannot reach Consul"}, nil
	case in.ConfigErr != nil || in.Config.Fleet == "" || in.Config.Node == "":
		return permissionsFact{skipped: "the agent's token is set in agent.toml, which is not available yet"}, nil
	}
	self, err := in.Consul.Self(ctx)
	var denied *consul.DeniedError
	switch {
	case errors.As(err, &denied):
		return permissionsFact{asked: len(denied.Rights), missing: denied.Rights}, nil
	case errors.Is(err, consul.ErrUnavailable):
		return permissionsFact{skipped: "cannot reach Consul"}, nil
	case err != nil:
		return permissionsFact{}, err
	}
	rights := policy.Agent(in.Config.Fleet, policy.Node{Name: in.Config.Node, Consul: self.Node}).Permissions()
	missing, err := in.Consul.Missing(ctx, rights)
	return permissionsFact{node: self.Node, asked: len(rights), missing: missing}, err
}

func checkPermissions(in *Input, f permissionsFact) Finding {
	if f.skipped != "" {
		return none("%s", f.skipped)
	}
	if len(f.missing) == 0 {
		return ok("the agent's token has all %d required permissions, or ACLs are disabled", f.asked)
	}
	names := make([]string, len(f.missing))
	for i, p := range f.missing {
		names[i] = p.String()
	}
	return fail(fmt.Sprintf("give the agent's token the policy that redfleet init wrote for %s", in.Config.Node),
		"the agent's token lacks %s", strings.Join(names, ", "))
}
