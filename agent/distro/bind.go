package distro

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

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

// missingAddresses returns the addresses in live that redfleet's instances would not listen on. all is true
// if live has a wildcard and bind does not.
func missingAddresses(live, host string, bind []string) (missing []string, all bool) {
	ours := addresses(host, bind)
	if slices.ContainsFunc(ours, func(a string) bool { return slices.Contains(wildcards(), a) }) {
		return nil, false
	}
	for _, word := range strings.Fields(live) {
		switch a := fleet.Host(strings.TrimPrefix(word, "-")); { // "-" marks an optional address
		case slices.Contains(wildcards(), a):
			all = true
		case !slices.Contains(ours, a) && !slices.Contains(missing, a):
			missing = append(missing, a)
		}
	}
	if all {
		return nil, true
	}
	return missing, false
}

// bindAdvice returns a clause that suggests a bind setting for agent.toml. That accepts only IP
// addresses, so the result is "" if a name is unresolved.
func bindAdvice(all []string) string {
	quoted := make([]string, len(all))
	for i, a := range all {
		if _, err := netip.ParseAddr(a); err != nil {
			return ""
		}
		quoted[i] = strconv.Quote(a)
	}
	return fmt.Sprintf("set bind = [%s] in the node's agent.toml and restart redfleet-agent, or ", strings.Join(quoted, ", "))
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
