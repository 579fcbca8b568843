//go:build long

package backup

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/keycopy/keytest"
)

// client is an application's, for the test's length: of a cluster, or of a Sentinel group, whose master it follows.
func (r *rig) client(group string) goredis.UniversalClient {
	r.t.Helper()
	servers := r.servers(group)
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

// server speaks to one server of a group, for the test's length.
func (r *rig) server(group string, addr fleet.Addr) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: r.PasswordOf(group), Protocol: 2, DisableIdentity: true})
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// fill writes so many keys of all types whose names begin with a prefix.
func (r *rig) fill(group, prefix string, keys int) {
	r.t.Helper()
	keytest.Fill(r.t, r.client(group), prefix, keys)
}

// contents are all keys of a group's database 0, read by plain commands.
func (r *rig) contents(group string) keytest.Contents {
	r.t.Helper()
	var masters []*goredis.Client
	for _, sh := range r.shards(group) {
		masters = append(masters, r.server(group, sh.Master))
	}
	all := keytest.Read(r.t, masters...)
	maps.DeleteFunc(all, func(name, _ string) bool { return strings.HasSuffix(name, "}:probe") }) // a new group has it for a moment
	return all
}

// differing is the number of keys that are missing, extra or different. It fails the test for them, and names some.
func differing(t *testing.T, want, got keytest.Contents) int {
	t.Helper()
	all := keytest.Differing(want, got)
	for _, name := range all[:min(len(all), 5)] {
		t.Errorf("%q is %s, want %s", name, fmt.Sprintf("%.200q", got[name]), fmt.Sprintf("%.200q", want[name]))
	}
	return len(all)
}
