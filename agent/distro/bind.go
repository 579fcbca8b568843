package distro

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// wildcards returns the wildcard values of bind.
func wildcards() []string { return []string{"*", "0.0.0.0", "::", "::*"} }

// addresses returns the normalized bind addresses of redfleet's instances.
func addresses(host string, bind []string) []string {
	if len(bind) == 0 {
		bind = []string{host}
	}
	out := make([]string, len(bind))
	for i, a := range bind {
		out[i] = fleet.Host(a)
	}
	return out
}

// keepBind records the addresses on which an instance listens, so that it keeps them after its move. live is its effective
// bind value. An instance with a password that listens just where the node's instances do follows the node's setting.
func (s surveyor) keepBind(u *fleet.Unmanaged, live string, open bool) {
	listens, nodes := addresses("*", strings.Fields(live)), addresses(s.Host, s.Bind)
	if !open && slices.Equal(slices.Sorted(slices.Values(listens)), slices.Sorted(slices.Values(nodes))) {
		return
	}
	if live == "" { // the default of Redis 6.2
		listens = append(listens, "::*")
	}
	own := fleet.Host(specfile.ListenHost(s.Host, s.Bind))
	var kept []string
	hasOwn := false
	for _, a := range listens {
		_, err := netip.ParseAddr(a)
		switch wildcard := slices.Contains(wildcards(), a); {
		case a == own:
			kept, hasOwn = slices.Insert(kept, 0, fleet.OwnAddress), true // first: Redis 6.2 connects from the first
		case wildcard && strings.Contains(a, ":") == strings.Contains(own, ":"):
			kept, hasOwn = slices.Insert(kept, 0, a), true
		case err != nil && !wildcard:
			u.Refused = append(u.Refused, fmt.Sprintf("its bind has the name %s, which cannot be resolved; replace it with its address", a))
		default: // optional, so that the instance still starts on a host that has lost the address
			kept = append(kept, "-"+a)
		}
	}
	if !hasOwn && open {
		u.Refused = append(u.Refused, fmt.Sprintf("it has no password, and would also listen on the node's address %s after its move: "+
			"add that to its bind, or join the node with an address on which it listens", own))
	}
	if !hasOwn {
		kept = slices.Insert(kept, 0, fleet.OwnAddress)
	}
	u.Bind = strings.Join(kept, " ")
}

// localAddresses resolves bind values against the host's interfaces.
type localAddresses struct {
	own []net.Addr
	// lookup returns the IPv4 addresses of a name, or else its IPv6 addresses.
	lookup func(name string) []netip.Addr
}

// lookupTimeout keeps an unresponsive DNS server from exhausting a survey's timeout.
const lookupTimeout = time.Second

func hostAddresses(ctx context.Context) localAddresses {
	own, _ := net.InterfaceAddrs() // on error, optional addresses count as absent
	return localAddresses{own: own, lookup: func(name string) []netip.Addr {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", name)
		if len(found) == 0 {
			found, _ = net.DefaultResolver.LookupNetIP(ctx, "ip6", name)
		}
		return found
	}}
}

// effectiveBind returns the effective bind value, without optional ("-") addresses that the host lacks.
// Like the engine, it resolves a name to its first IPv4 address.
func (l localAddresses) effectiveBind(bind string) string {
	var out []string
	for _, word := range strings.Fields(bind) {
		a, optional := strings.CutPrefix(word, "-")
		ip, err := netip.ParseAddr(a)
		switch {
		case slices.Contains(wildcards(), a):
		case err == nil && optional && !l.has(ip):
			continue
		case err != nil:
			if found := l.lookup(a); len(found) > 0 {
				a = found[0].String()
			} else if optional {
				continue
			}
		}
		out = append(out, a)
	}
	return strings.Join(out, " ")
}

// address resolves a hostname as the engine does, or returns host unchanged.
func (l localAddresses) address(host string) string {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return host
	}
	if found := l.lookup(host); len(found) > 0 {
		return found[0].Unmap().String()
	}
	return host
}

// resolvesTo reports whether address is the only address of a name. A name with several may stand for other hosts too.
func (l localAddresses) resolvesTo(name, address string) bool {
	found := l.lookup(name)
	return len(found) > 0 && !slices.ContainsFunc(found, func(ip netip.Addr) bool { return ip.Unmap().String() != fleet.Host(address) })
}

// has reports whether ip is local. A loopback interface owns its entire network.
func (l localAddresses) has(ip netip.Addr) bool {
	return slices.ContainsFunc(l.own, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && (p.Addr() == ip.WithZone("") || p.Addr().IsLoopback() && p.Contains(ip))
	})
}
