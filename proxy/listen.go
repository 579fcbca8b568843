package proxy

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// listener is a net.Listener with its accept loop.
type listener struct {
	net.Listener
	// name identifies the listener in a handover.
	name      string
	accepting sync.WaitGroup
}

func listenerName(network, address string) string { return network + " " + address }

// listenHosts returns the listen addresses, adding the virtual address unless Bind covers it.
func (p *proxy) listenHosts() []string {
	c := p.Config
	covers := func(host string) bool {
		ip, _ := netip.ParseAddr(host)
		return host == c.VirtualAddress || ip.IsUnspecified()
	}
	if c.VirtualAddress == "" || slices.ContainsFunc(c.Bind, covers) {
		return c.Bind
	}
	return append(slices.Clone(c.Bind), c.VirtualAddress)
}

// listen opens a listener, or reuses the inherited one along with its queued connections.
func (p *proxy) listen(network, address string) (*listener, error) {
	l := &listener{name: listenerName(network, address)}
	l.Listener = p.inherited.claimListener(l.name)
	if l.Listener != nil {
		return l, nil
	}
	var config net.ListenConfig
	if host, _, _ := net.SplitHostPort(address); network == "tcp" && host == p.Config.VirtualAddress {
		config.Control = freeBind
	}
	if network == "unix" {
		removeStale(address)
	}
	var err error
	if l.Listener, err = config.Listen(context.Background(), network, address); err != nil {
		return nil, err
	}
	if socket, ok := l.Listener.(*net.UnixListener); ok {
		socket.SetUnlinkOnClose(false)
		// As with TCP, access is controlled by the password.
		if err := os.Chmod(address, 0o666); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return l, nil
}

// freeBind allows binding an address that another host currently holds.
func freeBind(_, _ string, raw syscall.RawConn) (err error) {
	failed := raw.Control(func(fd uintptr) { err = osdep.FreeBind(int(fd)) })
	return errors.Join(failed, err)
}

// removeStale removes path if it is a socket with no listener.
func removeStale(path string) {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return
	}
	conn, err := new(net.Dialer).DialContext(context.Background(), "unix", path)
	if errors.Is(err, syscall.ECONNREFUSED) {
		_ = os.Remove(path) // Listen reports any failure
	} else if err == nil {
		_ = conn.Close()
	}
}

// acceptBackoff is the delay after an Accept error, usually from exhausted file descriptors.
const acceptBackoff = 100 * time.Millisecond

func (l *listener) accept(log logrus.FieldLogger, take func(net.Conn)) {
	l.accepting.Go(func() {
		var loggedAt time.Time
		for {
			conn, err := l.Accept()
			switch {
			case err == nil:
				take(conn)
				continue
			case errors.Is(err, net.ErrClosed):
				return
			case time.Since(loggedAt) > time.Minute:
				loggedAt = time.Now()
				log.WithError(err).Warnf("cannot accept clients at %s; raise the proxy's open file limit, or lower max_clients",
					l.Addr())
			}
			time.Sleep(acceptBackoff)
		}
	})
}

func (l *listener) close() {
	_ = l.Close()
	l.accepting.Wait()
}
