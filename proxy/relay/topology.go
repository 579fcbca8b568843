package relay

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// Peer is a proxy that serves the group.
type Peer struct {
	Name string
	fleet.Endpoints
	Port, ReadPort int
	// Balancer is needed only for this proxy.
	Balancer fleet.Balancer
}

// SetPeers sets this proxy's identity and the other proxies that clients may use.
func (r *Relay) SetPeers(self Peer, others []Peer) {
	r.post(func() { r.self, r.peers = self, others })
}

// isPublic reports whether a client has a public address.
func isPublic(client net.Addr) bool {
	tcp, ok := client.(*net.TCPAddr)
	return ok && !tcp.IP.IsPrivate() && tcp.IP.IsGlobalUnicast()
}

// isBalanced reports whether a local address has a port of the load balancer. The client's address cannot tell, because
// a load balancer or a node may have replaced it.
func (r *Relay) isBalanced(local net.Addr) bool {
	tcp, ok := local.(*net.TCPAddr)
	b := r.self.Balancer
	return ok && b.Host != "" && (tcp.Port == b.Port || tcp.Port == b.ReadPort)
}

// hostHash returns a hash of the client's host.
func (r *Relay) hostHash(client net.Addr) int {
	if tcp, ok := client.(*net.TCPAddr); ok && !tcp.IP.IsLoopback() {
		return fleet.SlotOf(tcp.IP.String())
	}
	return fleet.SlotOf(r.Name)
}

// peerAddr returns a proxy's address for the given endpoint type. A client of the load balancer can reach nothing else,
// whichever type it has guessed.
func (s *session) peerAddr(p Peer, kind string) fleet.Addr {
	if b := s.relay.self.Balancer; s.Balanced && b.Host != "" {
		p = Peer{Endpoints: fleet.Endpoints{Address: b.Host}, Port: b.Port, ReadPort: b.ReadPort}
	}
	if s.relay.tls.NamesOnly {
		kind = strings.Replace(kind, "-ip", "-fqdn", 1)
	}
	a := fleet.Addr{Host: p.Address, Port: p.Port}
	if s.Reads {
		a.Port = p.ReadPort
	}
	switch kind {
	case "internal-fqdn":
		a.Host = cmp.Or(p.Hostname, p.Address)
	case "external-ip":
		a.Host = cmp.Or(p.Outside, p.Address)
	case "external-fqdn":
		a.Host = cmp.Or(p.OutsideHostname, p.Outside, p.Hostname, p.Address)
	}
	return a
}

// node is a proxy presented as a cluster master. Every proxy serves all slots, so a stale slot map is harmless.
type node struct {
	id    string
	addr  fleet.Addr
	slots fleet.SlotRange
	self  bool
}

// nodeOf returns a proxy as a node. Proxies that share a load balancer or a host name are the same node, because clients
// identify nodes by address.
func (s *session) nodeOf(p Peer) node {
	kind := "internal-ip"
	if s.Outside {
		kind = "external-ip"
	}
	addr, name := s.peerAddr(p, kind), p.Name
	if s.Balanced || s.relay.tls.NamesOnly {
		name = addr.String()
	}
	id := sha256.Sum256([]byte(name))
	return node{id: hex.EncodeToString(id[:20]), addr: addr}
}

// nodes divides the slots among the proxies, identically on each. A departing proxy gets none.
func (s *session) nodes() (nodes []node) {
	r := s.relay
	peers := slices.Clone(r.peers)
	if !r.leaving || len(peers) == 0 {
		peers = append(peers, r.self)
	}
	slices.SortFunc(peers, func(a, b Peer) int { return strings.Compare(a.Name, b.Name) })
	for _, p := range peers {
		if n := s.nodeOf(p); !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	self := s.nodeOf(r.self)
	for i, n := range nodes {
		nodes[i].self = n == self
		nodes[i].slots = fleet.SlotRange{First: i * fleet.SlotCount / len(nodes), Last: (i+1)*fleet.SlotCount/len(nodes) - 1}
	}
	return nodes
}

// handleCluster handles CLUSTER, presenting the proxies as the cluster's nodes.
func (s *session) handleCluster(c call) bool {
	sub := c.sub()
	if len(c.args) != 2 && slices.Contains([]string{"slots", "shards", "nodes", "myid"}, sub) {
		return s.wrongArity(c)
	}
	switch sub {
	case "slots":
		s.replyLocally(clusterSlotsReply(s.nodes()))
	case "shards":
		s.replyLocally(clusterShardsReply(s.nodes(), s.Login.Protocol))
	case "nodes":
		s.replyLocally(resp.AppendBulk(nil, clusterNodesText(s.nodes())))
	case "myid":
		s.replyLocally(resp.AppendBulk(nil, s.nodeOf(s.relay.self).id))
	case "countkeysinslot", "getkeysinslot":
		slot, _ := strconv.Atoi(string(c.args[min(2, len(c.args)-1)]))
		s.forward(c.raw, min(max(slot, 0), fleet.SlotCount-1), 0)
	case "info", "keyslot", "help", "":
		s.forward(c.raw, anySlot, 0)
	default:
		return s.refuseDirectOnly(call{name: "cluster " + sub})
	}
	return true
}

func clusterSlotsReply(nodes []node) []byte {
	b := resp.AppendHead(nil, '*', len(nodes))
	for _, n := range nodes {
		b = resp.AppendHead(resp.AppendHead(resp.AppendHead(b, '*', 3), ':', n.slots.First), ':', n.slots.Last)
		b = resp.AppendBulk(resp.AppendHead(resp.AppendBulk(resp.AppendHead(b, '*', 3), n.addr.Host), ':', n.addr.Port), n.id)
	}
	return b
}

func clusterShardsReply(nodes []node, v resp.Version) []byte {
	b := resp.AppendHead(nil, '*', len(nodes))
	for _, n := range nodes {
		b = resp.AppendHead(resp.AppendBulk(v.Map(b, 2), "slots"), '*', 2)
		b = resp.AppendHead(resp.AppendHead(b, ':', n.slots.First), ':', n.slots.Last)
		b = v.Map(resp.AppendHead(resp.AppendBulk(b, "nodes"), '*', 1), 7)
		for _, word := range []string{"id", n.id, "ip", n.addr.Host, "endpoint", n.addr.Host, "role", "master", "health",
			"online"} {
			b = resp.AppendBulk(b, word)
		}
		b = resp.AppendHead(resp.AppendBulk(b, "port"), ':', n.addr.Port)
		b = resp.AppendHead(resp.AppendBulk(b, "replication-offset"), ':', 0)
	}
	return b
}

func clusterNodesText(nodes []node) string {
	var b strings.Builder
	for i, n := range nodes {
		flags := "master"
		if n.self {
			flags = "myself,master"
		}
		fmt.Fprintf(&b, "%s %s:%d@0 %s - 0 0 %d connected %d-%d\n", n.id, n.addr.Host, n.addr.Port, flags, i+1,
			n.slots.First, n.slots.Last)
	}
	return b.String()
}
