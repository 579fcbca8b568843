package observe

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// natNetwork fakes a host whose only address is 10.0.0.1.
type natNetwork struct {
	// listens is set if a local process has the port.
	listens bool
	// outside is the result of dialing other addresses: "refused", "closed" or "open".
	outside string
}

func (natNetwork) Local(host netip.Addr) error {
	if host.String() != "10.0.0.1" && !host.IsUnspecified() {
		return syscall.EADDRNOTAVAIL
	}
	return nil
}

func (n natNetwork) Owner(netip.AddrPort) (netport.Process, bool) {
	return netport.Process{PID: 7, Name: "nc"}, n.listens
}

func (n natNetwork) DialContext(_ context.Context, _, addr string) (net.Conn, error) {
	if local := n.Local(netip.MustParseAddrPort(addr).Addr()) == nil; local && !n.listens || !local && n.outside == "refused" {
		return nil, syscall.ECONNREFUSED
	}
	conn, peer := net.Pipe()
	if n.outside == "closed" {
		_ = peer.Close()
	}
	return conn, nil
}

func TestInspectPort(t *testing.T) {
	const outside, local = "203.0.113.1", "10.0.0.1"
	for name, c := range map[string]struct {
		goal, bind   string
		network      natNetwork
		owner, wrong string
	}{
		"a local address":              {local, local, natNetwork{}, "", ""},
		"a local address, taken":       {local, local, natNetwork{listens: true}, "nc (pid 7)", ""},
		"NAT":                          {outside, local, natNetwork{outside: "refused"}, "", ""},
		"NAT by a forwarding process":  {outside, "0.0.0.0", natNetwork{outside: "closed"}, "", ""},
		"NAT, taken":                   {outside, local, natNetwork{listens: true, outside: "open"}, "nc (pid 7)", ""},
		"a clone":                      {outside, outside, natNetwork{outside: "open"}, "", "does not have the address 203.0.113.1. If this host is a clone"},
		"a clone that binds to all":    {outside, "0.0.0.0", natNetwork{outside: "open"}, "", "another host responds there"},
		"the goal has another address": {"203.0.113.2", local, natNetwork{outside: "refused"}, "", "does not have the address 203.0.113.2"},
	} {
		o := Observer{Address: outside, Bind: []string{c.bind}, Network: c.network}
		owner, wrong := o.inspectPort(t.Context(), fleet.Addr{Host: c.goal, Port: 6379}, "/data")
		if owner != c.owner || !strings.Contains(wrong, c.wrong) || (wrong == "") != (c.wrong == "") {
			t.Errorf("%s: owner %q, wrong address %q; want %q and %q", name, owner, wrong, c.owner, c.wrong)
		}
	}
}
