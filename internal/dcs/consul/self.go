package consul

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Self describes a Consul agent.
type Self struct {
	// Node is its name in Consul: sessions and services belong to it.
	Node string
	// Address is its advertised address.
	Address netip.Addr
	// Version is its release, as in "1.20.1" or "1.20.1+ent".
	Version string
}

// IsBuiltIn reports whether the agent is redfleet's own substitute for Consul, which labs and containers use.
func (s Self) IsBuiltIn() bool { return strings.HasSuffix(s.Version, "+redfleet.devconsul") }

// Self queries the Consul agent's identity. It needs `agent "<node>" read`.
func (c *Client) Self(ctx context.Context) (Self, error) {
	const what = "looking up the Consul agent's address"
	var answer struct {
		Config struct{ NodeName, Version string }
		Member struct{ Addr string }
	}
	err := c.call(ctx, what, func(ctx context.Context) error {
		_, err := c.api.Raw().Query("/v1/agent/self", &answer, queryOptions(ctx))
		return err
	})
	if err != nil {
		return Self{}, err
	}
	addr, err := netip.ParseAddr(answer.Member.Addr)
	if err != nil {
		return Self{}, fmt.Errorf("%s: it advertises %q, which is not an IP address", what, answer.Member.Addr)
	}
	return Self{Node: answer.Config.NodeName, Address: addr, Version: answer.Config.Version}, nil
}

// Nodes returns the names of the Consul nodes visible to the token, by address.
func (c *Client) Nodes(ctx context.Context) (map[netip.Addr]string, error) {
	out := map[netip.Addr]string{}
	err := c.call(ctx, "listing Consul's nodes", func(ctx context.Context) error {
		nodes, _, err := c.api.Catalog().Nodes(queryOptions(ctx))
		for _, n := range nodes {
			if addr, err := netip.ParseAddr(n.Address); err == nil {
				out[addr] = n.Node
			}
		}
		return err
	})
	return out, err
}

// The oldest releases of Consul that redfleet supports.
const (
	// MinVersion is the first that accepts 128 operations in a transaction.
	MinVersion = "1.14"
	// MinVersionForACLSetup is required to create policies and tokens.
	MinVersionForACLSetup = "1.15"
)

// Require returns an error if the agent is older than minimum. An agent whose version is unknown passes.
func (s Self) Require(minimum string) error {
	if has := fleet.SeriesNumber(s.Version); has > 0 && has < fleet.SeriesNumber(minimum) {
		return fmt.Errorf("the Consul agent %s has version %s, and redfleet needs %s or newer; upgrade Consul", s.Node, s.Version, minimum)
	}
	return nil
}
