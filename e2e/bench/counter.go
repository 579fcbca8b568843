package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// tableReads limits the attempts to find a socket in /proc/net/tcp. Reads are not atomic, so they
// can miss an entry.
const tableReads = 20

// counter is a reverse proxy that counts Consul requests per process. It looks up the owner of each
// client socket, so redfleet needs no instrumentation.
type counter struct {
	addr   string
	server *http.Server

	mu sync.Mutex
	// owners maps connections to PIDs. It is nil while not counting.
	owners map[string]int
	counts map[int]int
	pids   []int
	// lost records why a request was not attributed, which invalidates the counts.
	lost error
}

func startCounter(target string) (*counter, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	proxy := proxyTo(target, http.DefaultTransport)
	c := &counter{addr: ln.Addr().String()}
	c.server = &http.Server{
		ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.count(r.RemoteAddr)
			proxy.ServeHTTP(w, r)
		}),
	}
	go func() { _ = c.server.Serve(ln) }()
	return c, nil
}

func proxyTo(target string, transport http.RoundTripper) *httputil.ReverseProxy {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target})
	proxy.Transport = transport
	proxy.FlushInterval = -1 // blocking queries
	// Do not log blocking queries that a client abandoned.
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return proxy
}

func (c *counter) close() error { return c.server.Close() }

// countUntil counts the requests per PID until end is closed. Other processes count under 0.
func (c *counter) countUntil(ctx context.Context, end <-chan struct{}, pids []int) (map[int]int, error) {
	c.mu.Lock()
	c.owners, c.counts, c.pids, c.lost = map[string]int{}, map[int]int{}, pids, nil
	c.mu.Unlock()
	select {
	case <-ctx.Done():
	case <-end:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owners = nil
	return c.counts, errors.Join(ctx.Err(), c.lost)
}

func (c *counter) counting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.owners != nil
}

func (c *counter) count(remote string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owners == nil {
		return
	}
	pid, known := c.owners[remote]
	if !known {
		var err error
		if pid, err = connectionOwner(remote, c.pids); err != nil {
			c.lost = errors.Join(c.lost, fmt.Errorf("identifying the client at %s: %w", remote, err))
		}
		c.owners[remote] = pid
	}
	c.counts[pid]++
}

// connectionOwner returns which of pids owns the socket with the given local address, or 0.
func connectionOwner(local string, pids []int) (int, error) {
	inode, err := socketInode(local)
	if err != nil {
		return 0, err
	}
	want := "socket:[" + inode + "]"
	for _, pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
		fds, err := os.ReadDir(dir)
		if err != nil {
			return 0, err
		}
		for _, fd := range fds {
			if link, _ := os.Readlink(filepath.Join(dir, fd.Name())); link == want {
				return pid, nil
			}
		}
	}
	return 0, nil
}

func socketInode(local string) (string, error) {
	addr, err := netip.ParseAddrPort(local)
	if err != nil {
		return "", err
	}
	// The kernel prints the address as one number in host byte order.
	b := addr.Addr().As4()
	want := fmt.Sprintf("%02X%02X%02X%02X:%04X", b[3], b[2], b[1], b[0], addr.Port())
	for range tableReads {
		table, err := os.ReadFile("/proc/net/tcp")
		if err != nil {
			return "", err
		}
		for line := range strings.SplitSeq(string(table), "\n") {
			// Inode 0 means that the socket has no owner.
			if fields := strings.Fields(line); len(fields) > 9 && fields[1] == want && fields[9] != "0" {
				return fields[9], nil
			}
		}
	}
	return "", fmt.Errorf("%s is not in /proc/net/tcp", local)
}
