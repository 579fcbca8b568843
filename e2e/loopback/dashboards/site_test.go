//go:build long

package dashboards

import (
	"fmt"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
)

const root = "../../.."

// password is set on both groups by the test.
const password = "the-password-after-the-rotation"

// site is a lab of three nodes with a proxy each, on a real Consul with ACLs. It has the group
// main with sentinels, and the cluster carts.
type site struct {
	*fleettest.CLI
	t      *testing.T
	consul *consultest.ACL
	net    string
}

const moreSpec = `
[group.config]
maxmemory = "100mb"

[[group]]
name = "carts"
topology = "cluster"
nodes = ["n1", "n2", "n3"]
port = 6400
[group.config]
maxmemory = "100mb"
`

func newSite(t *testing.T) *site {
	s := &site{t: t, consul: consultest.StartACL(t), net: new(fleettest.Nets).Take(t)}
	s.CLI, _ = fleettest.StartLab(t, s.net, "--proxy", "--consul", s.consul.Addr, "--token-file", s.consul.RootFile(t))
	s.Run("apply", s.AppendFile("spec.toml", moreSpec), "--yes", "--wait")
	return s
}

// at returns the address of port on node n<i>.
func (s *site) at(i, port int) string { return fmt.Sprintf("%s%d:%d", s.net, 10+i, port) }

// load writes and reads in both groups, through a proxy, until the test ends.
func (s *site) load() {
	var clients sync.WaitGroup
	s.t.Cleanup(clients.Wait)
	for _, port := range []int{7379, 7400} {
		clients.Go(func() {
			ctx, c := s.t.Context(), goredis.NewClient(&goredis.Options{Addr: s.at(1, port), Password: password})
			defer func() { _ = c.Close() }()
			for i := 0; ctx.Err() == nil; i++ { // errors show up as queries without data
				key := fmt.Sprint("key", i)
				c.Set(ctx, key, "value", time.Duration(i%2)*time.Second)
				c.Get(ctx, key)
				c.Get(ctx, "no"+key)
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
}
