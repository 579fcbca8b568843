package inspect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/redis"
)

const (
	// proxyDialTimeout is short, because a firewall may keep this host from the proxies.
	proxyDialTimeout = time.Second
	// proxyProbeTimeout exceeds the pause of a reload.
	proxyProbeTimeout = 5 * time.Second
)

// probeProxies fails the passing proxies check of each group that has a hung proxy, which cannot report that itself.
func probeProxies(ctx context.Context, s *admin.Session, state admin.State, v fleetstatus.Verdict) fleetstatus.Verdict {
	ctx = context.WithoutCancel(ctx) // an interrupted probe would pass
	host, _ := os.Hostname()
	var probes sync.WaitGroup
	var mu sync.Mutex
	hung := map[int][]string{}
	for _, a := range state.WithProxies().Groups {
		at := slices.IndexFunc(v.Checks, func(c fleet.Check) bool {
			return c.OK && c.Name == fleetstatus.CheckProxies && c.Group == a.Name
		})
		for _, p := range a.Proxies {
			elsewhere := p.Local && state.Records.Proxies[p.Name].Report.Machine != host
			if at < 0 || elsewhere || p.Address.Port == 0 || p.State == string(fleet.ProxyStopped) {
				continue
			}
			probes.Go(func() {
				if proxyHangs(ctx, s.Dialer, p.Address, proxyProbeTimeout) {
					mu.Lock()
					defer mu.Unlock()
					const seen = "%s accepts connections at %s but does not answer within %s"
					hung[at] = append(hung[at], fmt.Sprintf(seen, p.Name, p.Address, proxyProbeTimeout))
				}
			})
		}
	}
	probes.Wait()
	v.Checks = slices.Clone(v.Checks)
	for at, seen := range hung {
		slices.Sort(seen)
		c := &v.Checks[at]
		c.Seen = strings.Join(seen, ", ")
		c.Want = "proxies that answer; on the host of a hung one, run systemctl restart redfleet-proxy"
		c.OK, v.OK = false, false
	}
	return v
}

// proxyHangs reports whether a proxy accepts a connection and then ignores its end. That needs no login or certificate,
// and is handled by the thread that serves the group. A proxy that cannot be reached from here does not count.
func proxyHangs(ctx context.Context, via redis.Dialer, addr fleet.Addr, limit time.Duration) bool {
	if via == nil {
		via = new(net.Dialer)
	}
	dialing, cancel := context.WithTimeout(ctx, proxyDialTimeout)
	defer cancel()
	conn, err := via.DialContext(dialing, "tcp", addr.String())
	if err != nil {
		return false
	}
	defer conn.Close()
	if _, viaOpenSSH := conn.(*net.UnixConn); viaOpenSSH { // ssh may still be connecting, for example to a firewall
		return false
	}
	if half, ok := conn.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
		return false
	}
	reading, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	context.AfterFunc(reading, func() { _ = conn.Close() }) // a connection through SSH has no deadlines
	_, _ = conn.Read(make([]byte, 1))
	return errors.Is(reading.Err(), context.DeadlineExceeded)
}
