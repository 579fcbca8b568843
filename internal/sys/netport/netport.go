// Package netport identifies the process listening on a TCP address, for error messages. It reads
// proc(5) and needs no privileges; processes that it cannot inspect are reported as such.
package netport

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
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
	inodes := map[string][]netip.AddrPort{}
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		data, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(data)) {
			at, inode, ok := parseListener(line)
			if !ok {
				continue
			}
			for _, addr := range addrs {
				if at.Port() == addr.Port() && (at.Addr() == addr.Addr().Unmap() || at.Addr().IsUnspecified()) {
					out[addr] = Process{}
					inodes["socket:["+inode+"]"] = append(inodes["socket:["+inode+"]"], addr)
				}
			}
		}
	}
	if len(inodes) == 0 {
		return out
	}
	fds, _ := filepath.Glob("/proc/[0-9]*/fd/[0-9]*") // the pattern is valid
	for _, fd := range fds {
		target, err := os.Readlink(fd)
		if err != nil {
			continue // exited, or owned by another user
		}
		for _, addr := range inodes[target] {
			out[addr] = processOf(fd)
		}
	}
	return out
}

// parseListener reads a line of /proc/net/tcp; state 0A is LISTEN.
func parseListener(line string) (at netip.AddrPort, inode string, ok bool) {
	f := strings.Fields(line)
	if len(f) < 10 || f[3] != "0A" {
		return at, "", false
	}
	host, port, _ := strings.Cut(f[1], ":")
	raw, err := hex.DecodeString(host)
	if err != nil || len(raw)%4 != 0 {
		return at, "", false
	}
	// Each 32-bit word is in host byte order.
	for i := 0; i < len(raw); i += 4 {
		binary.BigEndian.PutUint32(raw[i:], binary.NativeEndian.Uint32(raw[i:]))
	}
	addr, isAddr := netip.AddrFromSlice(raw)
	n, err := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(n)), f[9], isAddr && err == nil
}

// processOf returns the process for a path /proc/<pid>/fd/<n>.
func processOf(fd string) Process {
	dir := filepath.Dir(filepath.Dir(fd))
	pid, err := strconv.Atoi(filepath.Base(dir))
	if err != nil {
		return Process{}
	}
	p := Process{PID: pid, Name: "a process"}
	if name, err := os.ReadFile(filepath.Join(dir, "comm")); err == nil {
		p.Name = strings.TrimSpace(string(name))
	}
	if cwd, err := os.Readlink(filepath.Join(dir, "cwd")); err == nil {
		p.Dir = cwd
	}
	return p
}
