package preflight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// portFact describes an address and port that an instance needs.
type portFact struct {
	at netip.AddrPort
	// of is the instance; empty for the agent's own port.
	of fleet.InstanceID
	// away is set if the address is not local.
	away  bool
	taken bool
	// goes is the distribution's unit on this port, which the agent stops and masks before
	// installing.
	goes  string
	owner netport.Process
}

// portFacts holds the required ports, the kernel's ephemeral port range and the reserved ranges.
type portFacts struct {
	ports     []portFact
	ephemeral [2]int
	reserved  [][2]int
}

func gatherPorts(_ context.Context, in *Input) (portFacts, error) {
	f := portFacts{}
	f.ephemeral, f.reserved = in.ephemeral()
	for _, i := range in.Plan.Instances {
		for _, port := range i.Ports {
			for _, host := range in.Config.Bind {
				if at, err := netip.ParseAddr(host); err == nil {
					f.ports = append(f.ports, portFact{at: netip.AddrPortFrom(at, uint16(port)), of: i.ID})
				}
			}
		}
	}
	if at, err := netip.ParseAddrPort(in.Config.HTTP); err == nil {
		f.ports = append(f.ports, portFact{at: at})
	}
	for i := range f.ports {
		p := &f.ports[i]
		p.away = !isLocal(p.at.Addr())
		p.taken = !p.away && !in.listeners.has(p.at) && netport.InUse(p.at)
	}
	var taken []netip.AddrPort
	for i, p := range f.ports {
		if p.taken {
			f.ports[i].goes = in.distro.unitToDisable(int(p.at.Port()))
			taken = append(taken, p.at)
		}
	}
	owners := netport.Owners(taken)
	for i := range f.ports {
		f.ports[i].owner = owners[f.ports[i].at]
	}
	return f, nil
}

// isLocal reports whether addr is local, by trying to listen on it.
func isLocal(addr netip.Addr) bool {
	ln, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(addr, 0)))
	if err != nil {
		return !errors.Is(err, syscall.EADDRNOTAVAIL)
	}
	_ = ln.Close()
	return true
}

// ephemeral reads net.ipv4.ip_local_port_range ("32768 60999") and ip_local_reserved_ports
// ("8080,9148-9150"). Unreadable values are left empty.
func (in *Input) ephemeral() (span [2]int, reserved [][2]int) {
	if text, err := in.read("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		_, _ = fmt.Sscan(text, &span[0], &span[1])
	}
	text, _ := in.read("/proc/sys/net/ipv4/ip_local_reserved_ports")
	for part := range strings.SplitSeq(text, ",") {
		first, last, isSpan := strings.Cut(part, "-")
		if !isSpan {
			last = first
		}
		from, err1 := strconv.Atoi(first)
		to, err2 := strconv.Atoi(last)
		if err1 == nil && err2 == nil {
			reserved = append(reserved, [2]int{from, to})
		}
	}
	return span, reserved
}

// isEphemeral reports whether the kernel may use port for an outgoing connection.
func (f portFacts) isEphemeral(port int) bool {
	within := func(span [2]int) bool { return span[0] <= port && port <= span[1] }
	return within(f.ephemeral) && !slices.ContainsFunc(f.reserved, within)
}

func checkPorts(in *Input, f portFacts) Finding {
	if len(f.ports) == 0 {
		return in.unplanned()
	}
	var away, taken, loose, own, going []string
	do := "give the group another port, or free this one if nothing needs that process"
	for _, p := range f.ports {
		switch {
		case p.away:
			away = append(away, p.at.Addr().String())
		case p.taken && in.owns(p):
			own = append(own, p.at.String())
		case p.taken && p.goes != "" && p.of != "":
			going = append(going, fmt.Sprintf("%s listens on %s", p.goes, p.at))
		case p.taken:
			taken = append(taken, fmt.Sprintf("%s (for %s) is in use by %s", p.at, what(p), p.owner))
			if slices.Contains(programs(), p.owner.Name) {
				do = "take that server over with redfleet adopt while it runs, or give the group another port"
			}
		case p.of != "" && f.isEphemeral(int(p.at.Port())):
			loose = append(loose, p.at.String())
		}
	}
	switch {
	case len(away) > 0:
		return fail("set address, bind and http in agent.toml to addresses of this host (ip address shows them); behind a NAT, only bind and http",
			"this host does not have the address %s", strings.Join(slices.Compact(away), ", "))
	case len(taken) > 0:
		return fail(do, "%s", strings.Join(taken, "; "))
	case len(loose) > 0:
		return warn(fmt.Sprintf("use a port outside net.ipv4.ip_local_port_range (%d to %d), or list it in net.ipv4.ip_local_reserved_ports",
			f.ephemeral[0], f.ephemeral[1]),
			"%s: the kernel may assign this port to an outgoing connection, which would prevent the instance from starting", strings.Join(loose, ", "))
	case len(going) > 0:
		return ok("%s but is unused: the agent stops and masks it; all other ports are free", strings.Join(going, ", "))
	case len(own) > 0:
		return ok("%d free; in use by redfleet: %s", len(f.ports)-len(own), strings.Join(own, ", "))
	}
	return ok("%s", freePorts(f.ports))
}

func freePorts(ports []portFact) string {
	names := make([]string, len(ports))
	for i, p := range ports {
		names[i] = p.at.String()
	}
	return "free: " + strings.Join(names, ", ")
}

func what(p portFact) string {
	if p.of == "" {
		return "the agent's role checks"
	}
	return string(p.of)
}

// owns reports whether the port is held by its intended instance or agent.
func (in *Input) owns(p portFact) bool {
	if p.of == "" {
		return p.owner.Name == "redfleet"
	}
	return p.owner.RunsIn(filepath.Join(in.Config.DataDir, string(p.of)))
}
