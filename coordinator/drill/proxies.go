package drill

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/drill/recorder"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/redis"
)

// proxyDialTimeout is how long a proxy may take to accept a connection before the drill skips it.
const proxyDialTimeout = 2 * time.Second

// addProxies adds a writer for each trusted proxy that this host can reach, since only their clients have the guarantee
// of a synchronous group.
func addProxies(
	ctx context.Context, o Options, state fleet.State, trusted trustedDialer, clients *recorder.Options,
) error {
	plain, proxies := cmp.Or[redis.Dialer](o.Network.Dialer, new(net.Dialer)), map[string]string{}
	add := func(name string, addr fleet.Addr) error {
		ctx, cancel := context.WithTimeout(ctx, proxyDialTimeout)
		defer cancel()
		conn, err := plain.DialContext(ctx, "tcp", addr.String())
		if err == nil {
			proxies[name] = addr.String()
			_ = conn.Close()
		}
		return err
	}
	for _, addr := range o.Proxies {
		if err := add(addr.String(), addr); err != nil {
			return fmt.Errorf("%w: cannot reach --proxy %s: %w", switchover.ErrRefused, addr, err)
		}
	}
	host, _ := os.Hostname()
	for _, p := range fleetstatus.WithProxies(state, []fleet.Assessment{assess.Group(state, o.Group)})[0].Proxies {
		routing := p.State == string(fleet.RouteActive) || p.State == string(fleet.RouteIdle)
		switch {
		case !routing, p.Local && state.Proxies[p.Name].Report.Machine != host, slices.Contains(o.Proxies, p.Address):
		case !trusted.allows(p.Address):
			o.Progress("skipping proxy %s: %s is not on a node of the group; to send it the password, use --proxy",
				p.Name, p.Address)
		default:
			if err := add(p.Name, p.Address); err != nil {
				o.Progress("skipping proxy %s: %v", p.Name, err)
			}
		}
	}
	if len(proxies) == 0 {
		return fmt.Errorf("%w: the guarantee of group %q can be verified only through a proxy, and this host "+
			"reaches none on the group's nodes; name one with --proxy HOST:PORT (see: redfleet status)",
			switchover.ErrRefused, o.Group)
	}
	clients.Proxies, clients.ProxyPause = proxies, writePause
	if state.TLSMode(o.Group).Stage != fleet.TLSOn {
		clients.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if slices.Contains(slices.Collect(maps.Values(proxies)), address) { // a proxy has no second port for TLS
				return plain.DialContext(ctx, network, address)
			}
			return trusted.DialContext(ctx, network, address)
		}
	}
	return nil
}
