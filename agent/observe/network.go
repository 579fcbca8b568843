package observe

import (
	"context"
	"net"
	"net/netip"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// Network connects to instances and inspects ports. The simulation replaces it.
type Network interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
	// Local returns an error if this host cannot listen on an address.
	Local(host netip.Addr) error
	// Owner returns the process listening on a local address.
	Owner(addr netip.AddrPort) (netport.Process, bool)
}

// Machine is the host's real Network.
type Machine struct{}

// DialContext connects as net.Dialer does.
func (Machine) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, addr)
}

// Local checks the address with the kernel.
func (Machine) Local(host netip.Addr) error { return netport.Local(host) }

// Owner searches /proc for the listener.
func (Machine) Owner(addr netip.AddrPort) (netport.Process, bool) { return netport.Owner(addr) }

// redis returns a plaintext network, for instances outside the group.
func (o *Observer) redis() redis.Network { return redis.Network{Dialer: o.Network, Timeout: o.timeout} }

// Via returns the network for a group's instances, with its TLS mode and login.
func (o *Observer) Via(g fleet.InstanceGoal) redis.Network {
	via := o.redis()
	if o.OwnUsers != nil {
		via = via.For(fleet.ForRedfleet, o.OwnUsers(g))
	}
	if !g.TLS.Secure() {
		return via
	}
	return via.Over(g.TLS, o.Issuer(g).ClientConfig())
}
