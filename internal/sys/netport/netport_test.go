package netport

import (
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func listen(t *testing.T, network, at string) netip.AddrPort {
	t.Helper()
	l, err := net.Listen(network, at)
	errtest.Must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().(*net.TCPAddr).AddrPort()
}

func TestOwner(t *testing.T) {
	exact := listen(t, "tcp4", "127.0.0.101:0")
	six := listen(t, "tcp6", "[::1]:0")
	everywhere := listen(t, "tcp4", "0.0.0.0:0")
	cases := map[string]struct {
		addr  netip.AddrPort
		found bool
	}{
		"the address itself":              {exact, true},
		"an IPv6 address":                 {six, true},
		"an address of a wildcard socket": {netip.AddrPortFrom(netip.MustParseAddr("127.0.0.102"), everywhere.Port()), true},
		"the address as IPv6 holds it":    {netip.AddrPortFrom(netip.AddrFrom16(exact.Addr().As16()), exact.Port()), true},
		"the same port at another":        {netip.AddrPortFrom(netip.MustParseAddr("127.0.0.103"), exact.Port()), false},
	}
	wd, err := os.Getwd()
	errtest.Must(t, err)
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			p, found := Owner(c.addr)
			if found != c.found || InUse(c.addr) != c.found {
				t.Fatalf("found %v, in use %v, want %v", found, InUse(c.addr), c.found)
			}
			if !found {
				return
			}
			if p.PID != os.Getpid() || p.Dir != wd || !strings.HasPrefix(filepath.Base(os.Args[0]), p.Name) {
				t.Errorf("found %+v, want this test (pid %d, %s, in %s)", p, os.Getpid(), os.Args[0], wd)
			}
		})
	}
}

func TestListeners(t *testing.T) {
	const heading, rest = "sl local_address rem_address st\n", " 00000000:00000000 00:00000000 00000000 0 0 "
	root := t.TempDir()
	errtest.Must(t, os.Mkdir(filepath.Join(root, "net"), 0o700))
	for name, table := range map[string]string{
		"tcp":  "0: 0B00007F:18EB 00000000:0000 0A" + rest + "4711\n1: 0B00007F:18EC 0C00007F:9999 01" + rest + "4712\n",
		"tcp6": "0: 0000000000000000FFFF00000C00007F:18EB 00000000000000000000000000000000:0000 0A" + rest + "4713\n",
	} {
		errtest.Must(t, os.WriteFile(filepath.Join(root, "net", name), []byte(heading+table), 0o600))
	}
	want := map[netip.AddrPort]uint64{netip.MustParseAddrPort("127.0.0.11:6379"): 4711, netip.MustParseAddrPort("127.0.0.12:6379"): 4713}
	if got := maps.Collect(listeners(errtest.Value(procfs.NewFS(root)))); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAssigned(t *testing.T) {
	for address, want := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false, "2001:db8::1": false} {
		if got := Assigned(netip.MustParseAddr(address)); got != want {
			t.Errorf("%s: got %t, want %t", address, got, want)
		}
	}
}

func TestRunsIn(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	errtest.Must(t, os.Symlink(dir, link))
	for _, c := range []struct {
		cwd, dir string
		want     bool
	}{{dir, dir, true}, {dir, link, true}, {link, dir, true}, {dir, filepath.Dir(link), false}, {dir, "/missing", false}, {"", "", false}} {
		if got := (Process{Dir: c.cwd}).RunsIn(c.dir); got != c.want {
			t.Errorf("a process in %q runs in %q: got %t", c.cwd, c.dir, got)
		}
	}
}
