//go:build integration || long

package fleettest

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/consul/consultest"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestOnRealConsul checks the DNS names on a real Consul after bootstrap and after a failover.
func TestOnRealConsul(t *testing.T) {
	t.Parallel()
	addr, dns := consultest.StartRealDNS(t)
	f := bringOn(t, addr, 3, nil)
	master := index(t, f.WaitServing(servingIn).Master.Node)
	names(t, f, dns, "master.test-main", []int{master})
	names(t, f, dns, "replica.test-main", others(master))
	names(t, f, dns, "sentinel.test-main", []int{1, 2, 3})

	now := crashMaster(t, f)
	masterTagged(t, f, now)
	names(t, f, dns, "master.test-main", []int{now})
	names(t, f, dns, "replica.test-main", others(now))
	checkReplication(t, f, 3)
}

// names waits until a Consul DNS name resolves to exactly these nodes.
func names(t *testing.T, f *Fleet, dns, name string, nodes []int) {
	t.Helper()
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", dns)
	}}
	var last string
	waittest.For(t, failoverIn, fmt.Sprintf("%s leads to nodes %v", name, nodes), func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		got, err := r.LookupHost(ctx, name+".service.consul.")
		last = strings.Join(got, " ")
		if err != nil || len(got) != len(nodes) {
			return false
		}
		for _, n := range nodes {
			if !strings.Contains(" "+last+" ", " "+f.Host(n)+" ") {
				return false
			}
		}
		return true
	})
}
