package relay_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// TestProxiesWithOneAddressAreOneNode checks the addresses for clients that cannot use those of the single proxies.
func TestProxiesWithOneAddressAreOneNode(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t)
	peer := func(name, address string) relay.Peer {
		return relay.Peer{Name: name, Endpoints: fleet.Endpoints{Address: address, Hostname: "shop.prod.svc"}, Port: 7379, ReadPort: 8379}
	}
	port := int(netip.MustParseAddrPort(r.Writes).Port())
	self, others := peer("p2", "10.0.0.2"), []relay.Peer{peer("p1", "10.0.0.1")}
	self.Balancer = fleet.Balancer{Host: "lb.example.com", Port: port, ReadPort: 1}
	r.SetPeers(self, others)

	outside, inside := r.client(), proxytest.LogIn(t, r.Reads)
	id := outside.Do("CLUSTER MYID")
	outside.Want("RESET", "+RESET")
	outside.Want("AUTH "+proxytest.Password, "+OK")
	outside.Want("CLUSTER NODES", fmt.Sprintf("%s lb.example.com:%d@0 myself,master - 0 0 1 connected 0-16383\n", id, port))
	inside.Want("CLUSTER SLOTS", "[[:0 :8191 [10.0.0.1 :8379 …")

	r.SetTLS(relay.TLS{NamesOnly: true})
	inside.Want("CLUSTER SLOTS", "[[:0 :16383 [shop.prod.svc :8379 …")

	want := map[*proxytest.Client]string{outside: fmt.Sprint("lb.example.com:", port), inside: "shop.prod.svc:8379"}
	for c := range want {
		c.Want("HELLO 3", "%7…")
		c.Want("CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip", "+OK")
		c.Want("CLIENT SETINFO LIB-VER 1.0", "+OK")
	}
	r.RedirectClients(others, 0)
	for c, address := range want {
		if got := c.Next(); !strings.HasPrefix(got, ">[MOVING ") || !strings.HasSuffix(got, " "+address+"]") {
			t.Errorf("got %s, want MOVING to %s", got, address)
		}
	}
	outside.Want("CLUSTER SLOTS", fmt.Sprintf("[[:0 :16383 [lb.example.com :%d %s]]]", port, id))
}
