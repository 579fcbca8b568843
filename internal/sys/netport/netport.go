// Package netport identifies the process listening on a TCP address, for error messages. It reads
// proc(5) and needs no privileges; processes that it cannot inspect are reported as such.
package netport

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/prometheus/procfs"
)

// Process is a listening process. The zero value means that it cannot be inspected, as with other
// users' processes.
type Process struct {
	PID  int
	Name string
	// Dir is the working directory, if readable.
	Dir string
}

// String describes the process.
func (p Process) String() string {
	if p.PID == 0 {
		return "another user's process (run ss -ltnp as root to identify it)"
	}
	return fmt.Sprintf("%s (pid %d)", p.Name, p.PID)
}

// RunsIn reports whether dir is the process's working directory. Either path may lead through symbolic links.
func (p Process) RunsIn(dir string) bool {
	if p.Dir == "" || p.Dir == dir {
		return p.Dir != ""
	}
	its, err := os.Stat(p.Dir)
	wanted, errWanted := os.Stat(dir)
	return err == nil && errWanted == nil && os.SameFile(its, wanted)
}

// InUse reports whether addr is taken, by trying to listen on it. A non-local address is not in
// use.
func InUse(addr netip.AddrPort) bool {
	ln, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr))
	if err != nil {
		return errors.Is(err, syscall.EADDRINUSE)
	}
	_ = ln.Close()
	return false
}

// Local returns an error if listening on host is not possible. It briefly binds an ephemeral port.
func Local(host netip.Addr) error {
	ln, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(host, 0)))
	if err != nil {
		return err
	}
	return ln.Close()
}

// Assigned reports whether a local interface has the address now. Unlike Local it is not misled by
// ip_nonlocal_bind, and unlike HostAddrs it needs no netlink socket. Connecting a UDP socket sends nothing.
func Assigned(addr netip.Addr) bool {
	// IPv4 refuses to route from an address that is not assigned. IPv6 chooses the destination as the source if it is.
	var from *net.UDPAddr
	if addr.Is4() {
		from = net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 0))
	}
	conn, err := net.DialUDP("udp", from, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 9)))
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	source, ok := conn.LocalAddr().(*net.UDPAddr)
	return ok && source.AddrPort().Addr().Unmap() == addr
}

// HostAddrs returns the host's addresses, except loopback and link-local ones.
func HostAddrs() []netip.Addr {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	var out []netip.Addr
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
			out = append(out, prefix.Addr())
		}
	}
	return out
}

// Owner returns the process listening on addr or on its port's wildcard address, if any.
func Owner(addr netip.AddrPort) (Process, bool) {
	p, found := Owners([]netip.AddrPort{addr})[addr]
	return p, found
}

// Owners is like Owner for several addresses, in one scan of /proc. Unused addresses are omitted.
func Owners(addrs []netip.AddrPort) map[netip.AddrPort]Process {
	out := map[netip.AddrPort]Process{}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return out // as on macOS
	}
	sockets := map[string][]netip.AddrPort{} // by the target of a descriptor's link
	for at, inode := range listeners(proc) {
		for _, addr := range addrs {
			if at.Port() == addr.Port() && (at.Addr() == addr.Addr().Unmap() || at.Addr().IsUnspecified()) {
				target := fmt.Sprintf("socket:[%d]", inode)
				out[addr], sockets[target] = Process{}, append(sockets[target], addr)
			}
		}
	}
	if len(sockets) == 0 {
		return out
	}
	all, _ := proc.AllProcs() // without them, the owners stay unknown
	for _, p := range all {
		targets, _ := p.FileDescriptorTargets() // none if it has exited, or is another user's
		for _, target := range targets {
			for _, addr := range sockets[target] {
				out[addr] = describe(p)
			}
		}
	}
	return out
}

// listeners yields the address and inode of each listening TCP socket.
func listeners(proc procfs.FS) iter.Seq2[netip.AddrPort, uint64] {
	const listening = 0x0A // TCP_LISTEN
	return func(yield func(netip.AddrPort, uint64) bool) {
		v4, _ := proc.NetTCP()  //nolint:staticcheck // its successor needs another library
		v6, _ := proc.NetTCP6() //nolint:staticcheck // likewise; the file is missing without IPv6
		for _, socket := range append(v4, v6...) {
			ip, _ := netip.AddrFromSlice(socket.LocalAddr)
			if socket.St == listening && !yield(netip.AddrPortFrom(ip.Unmap(), uint16(socket.LocalPort)), socket.Inode) {
				return
			}
		}
	}
}

func describe(p procfs.Proc) Process {
	name, _ := p.Comm() // both are empty if it has just exited
	dir, _ := p.Cwd()
	return Process{PID: p.PID, Name: cmp.Or(name, "a process"), Dir: dir}
}
