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

// everywhere are the words of bind that stand for all addresses of a machine.
func everywhere() []string { return []string{"*", "0.0.0.0", "::", "::*"} }

// addresses are those on which redfleet's instances listen, in one form.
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

// unheard are the addresses on which a server listens, by its bind, and redfleet's
// instances on the node do not; all: it listens on every one.
func unheard(live, host string, bind []string) (missing []string, all bool) {
	ours := addresses(host, bind)
	if slices.ContainsFunc(ours, func(a string) bool { return slices.Contains(everywhere(), a) }) {
		return nil, false
	}
	for _, word := range strings.Fields(live) {
		switch a := fleet.Host(strings.TrimPrefix(word, "-")); { // "-" allows it to be missing
		case slices.Contains(everywhere(), a):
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

// bindAdvice is a clause with the bind that an agent's file needs, which takes addresses
// alone: empty where a name is among them that nobody knows any more.
func bindAdvice(all []string) string {
	quoted := make([]string, len(all))
	for i, a := range all {
		if _, err := netip.ParseAddr(a); err != nil {
			return ""
		}
		quoted[i] = strconv.Quote(a)
	}
	return fmt.Sprintf("set bind = [%s] in the node's agent.toml, or ", strings.Join(quoted, ", "))
}

// machine is what a server's bind is held against.
type machine struct {
	own []net.Addr
	// lookup gives the IPv4 addresses of a name.
	lookup func(name string) []netip.Addr
}

// lookupTimeout leaves the time of a survey to the servers where no name server answers.
const lookupTimeout = time.Second

func thisMachine(ctx context.Context) machine {
	own, _ := net.InterfaceAddrs() // none: then it has none that may be missing
	return machine{own: own, lookup: func(name string) []netip.Addr {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", name)
		return found
	}}
}

// listens is a server's bind without what is not there: an address with "-" before it
// that the machine does not have. A name is its first IPv4 address, as to the engine.
func (m machine) listens(bind string) string {
	var out []string
	for _, word := range strings.Fields(bind) {
		a, optional := strings.CutPrefix(word, "-")
		ip, err := netip.ParseAddr(a)
		switch {
		case slices.Contains(everywhere(), a):
		case err == nil && optional && !m.has(ip):
			continue
		case err != nil:
			if found := m.lookup(a); len(found) > 0 {
				a = found[0].String()
			} else if optional {
				continue
			}
		}
		out = append(out, a)
	}
	return strings.Join(out, " ")
}

// address is that of a host name, as to the engine; anything else stays as it is.
func (m machine) address(host string) string {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return host
	}
	if found := m.lookup(host); len(found) > 0 {
		return found[0].Unmap().String()
	}
	return host
}

// has: a loopback device has all addresses of its network.
func (m machine) has(ip netip.Addr) bool {
	return slices.ContainsFunc(m.own, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && (p.Addr() == ip.WithZone("") || p.Addr().IsLoopback() && p.Contains(ip))
	})
}
