//go:build integration || long

package sentinels

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	nodes     = 3
	waitLimit = time.Minute
)

type rig struct {
	*fleettest.Rig
	t *testing.T
}

func (r rig) sentinel(node int) fleet.Addr {
	return fleet.Addr{Host: r.Host(node), Port: fleet.DefaultSentinelPort}
}

// send returns an instance's reply or error as text. It uses a new connection.
func (r rig) send(at fleet.Addr, password string, command ...any) string {
	c := goredis.NewClient(&goredis.Options{Addr: at.String(), Password: password, Protocol: 2, MaxRetries: -1,
		DialerRetries: 1, DisableIdentity: true})
	defer c.Close()
	reply, err := c.Do(r.t.Context(), command...).Result()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(reply)
}

// wantPing checks that the reply of each sentinel contains text.
func (r rig) wantPing(password, text string) {
	r.t.Helper()
	for node := 1; node <= nodes; node++ {
		if reply := r.send(r.sentinel(node), password, "PING"); !strings.Contains(reply, text) {
			r.t.Fatalf("the sentinel on n%d replies %q, want %s", node, reply, text)
		}
	}
}

// reconnect closes all connections to the sentinels, which outlive a password change, and waits until the sentinels
// have logged in to each other again and the group is healthy.
func (r rig) reconnect(password string) {
	r.t.Helper()
	for node := 1; node <= nodes; node++ {
		r.send(r.sentinel(node), password, "CLIENT", "KILL", "TYPE", "normal")
	}
	for node := 1; node <= nodes; node++ {
		waittest.For(r.t, waitLimit, fmt.Sprintf("the peers have logged in on n%d", node), func() bool {
			return strings.Count(r.send(r.sentinel(node), password, "CLIENT", "LIST"), " name=sentinel-") == nodes-1
		})
	}
	r.WaitServing(waitLimit)
}

// startProxy returns the address of a proxy for the group.
func (r rig) startProxy() fleet.Addr {
	key := filepath.Join(r.Dir, "proxy.key")
	r.Run("key", "proxy", key)
	r.StartProxy(key, func(c *specfile.ProxyConfig) { c.Notice = fleet.Duration(time.Millisecond) })
	at := fleet.Addr{Host: r.Host(9), Port: fleet.DefaultPort + fleet.ProxyOffset}
	waittest.For(r.t, waitLimit, "the proxy serves", func() bool { return r.send(at, r.Password(), "SET", "n", 0) == "OK" })
	return at
}
