//go:build long

package oncall

import (
	"context"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const waitLimit = 2 * time.Minute

// lab is a fleet with the group main and a proxy on each node.
type lab struct {
	*fleettest.CLI
	t        *testing.T
	password string
	// host and proxy are the addresses of n1 and of its proxy.
	host, proxy string
}

func newLab(t *testing.T, flags ...string) *lab {
	network := new(fleettest.Nets).Take(t)
	cli, _ := fleettest.StartLab(t, network, append(flags, "--proxy", "--down-after", "30s")...)
	return &lab{cli, t, cli.Run("credentials", "show", "main"), network + "11", network + "11:7379"}
}

func (l *lab) group() fleet.Assessment {
	var status fleetstatus.Status
	l.JSON(&status, "status")
	return status.Groups[0]
}

// client is an application that never retries.
type client struct {
	*goredis.Client
	t *testing.T
}

func (l *lab) connect(addr, name string) client {
	c := goredis.NewClient(&goredis.Options{Addr: addr, Password: l.password, ClientName: name, MaxRetries: -1,
		ReadTimeout: waitLimit, DisableIdentity: true})
	l.t.Cleanup(func() { _ = c.Close() })
	return client{c, l.t}
}

func (c client) do(args ...any) any {
	c.t.Helper()
	reply, err := c.Do(c.t.Context(), args...).Result()
	errtest.Must(c.t, err)
	return reply
}

// fill sets n keys.
func (c client) fill(n int, key func(i int) string, value string) {
	c.t.Helper()
	pairs := []any{"MSET"}
	for i := range n {
		pairs = append(pairs, key(i), value)
	}
	c.do(pairs...)
}

// repeat sends a command once, and then after each pause until stop is called or the test ends.
func (c client) repeat(pause time.Duration, args ...any) (stop func()) {
	c.t.Helper()
	c.do(args...)
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			c.Do(ctx, args...)
			time.Sleep(pause)
		}
	})
	stop = func() { cancel(); running.Wait() }
	c.t.Cleanup(stop)
	return stop
}
