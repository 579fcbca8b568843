package fleettest

import (
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Guarded prepares a fleet on a Consul that denies by default. Each daemon gets a token with its
// role's shipped policy, modified by edit if not nil. The test's own client has full access.
func Guarded(t *testing.T, nets *Nets, acl *consultest.ACL, name string, edit func(policy.Policy) policy.Policy) *Fleet {
	t.Helper()
	f := New(t, nets, acl.Addr)
	f.Client.Close()
	f.Name, f.Keys, f.Client = name, fleet.KeysOf(name), acl.Root(t)
	f.token = func(p policy.Policy) string {
		if edit != nil {
			p = edit(p)
		}
		return acl.TokenFile(t, p.HCL())
	}
	return f
}

// consulNode returns the policy identity of node n<i>. All nodes share one Consul agent.
func consulNode(i int) policy.Node {
	return policy.Node{Name: fmt.Sprintf("n%d", i), Consul: consultest.NodeName}
}

// agentToken returns the token file of node n<i>'s agent, or "" without ACLs.
func (f *Fleet) agentToken(i int) string {
	if f.token == nil {
		return ""
	}
	return f.token(policy.Agent(f.Name, consulNode(i)))
}

func (f *Fleet) coordinatorToken() string {
	if f.token == nil {
		return ""
	}
	return f.token(policy.Coordinator(f.Name, consulNode(0)))
}
