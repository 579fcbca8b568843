//go:build long

package backup

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// client returns a Cluster or Sentinel client that is closed when the test ends.
func (r *rig) client(group string) goredis.UniversalClient {
	r.t.Helper()
	servers := r.Servers(group)
	o := &goredis.UniversalOptions{Password: servers.Password, SentinelPassword: servers.Password, IsClusterMode: servers.Cluster, Protocol: 2, DisableIdentity: true}
	for _, addr := range servers.Addrs {
		if !servers.Cluster {
			o.MasterName, addr.Port = group, addr.Port+20000
		}
		o.Addrs = append(o.Addrs, addr.String())
	}
	c := goredis.NewUniversalClient(o)
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// server returns a client for one server that is closed when the test ends.
func (r *rig) server(group string, addr fleet.Addr) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: r.PasswordOf(group), Protocol: 2, DisableIdentity: true})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// fill writes the given number of keys, of all types, under prefix.
func (r *rig) fill(group, prefix string, keys int) {
	r.t.Helper()
	keytest.Fill(r.t, r.client(group), prefix, keys)
}

// contents reads all keys in a group's database 0 with ordinary commands.
func (r *rig) contents(group string) keytest.Contents {
	r.t.Helper()
	var masters []*goredis.Client
	for _, sh := range r.Shards(group) {
		masters = append(masters, r.server(group, sh.Master))
	}
	all := keytest.Read(r.t, masters...)
	maps.DeleteFunc(all, func(name, _ string) bool { return isProbe(name) })
	return all
}

// isProbe reports whether name is the key that exists briefly in a new group.
func isProbe(name string) bool { return strings.HasSuffix(name, "}:probe") }

// countDifferences counts the missing, extra and changed keys, and reports the first five as test errors.
func countDifferences(t *testing.T, want, got keytest.Contents) int {
	t.Helper()
	all := keytest.Differing(want, got)
	for _, name := range all[:min(len(all), 5)] {
		t.Errorf("%q is %s, want %s", name, fmt.Sprintf("%.200q", got[name]), fmt.Sprintf("%.200q", want[name]))
	}
	return len(all)
}
