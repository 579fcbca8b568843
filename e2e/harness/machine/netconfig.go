package machine

import (
	"context"
	"fmt"
	"strings"
)

// Sysctl sets a net.* parameter of the node from the host, since a container cannot. Other
// parameters are host-wide and are refused.
func (n *Node) Sysctl(ctx context.Context, name, value string) error {
	if !strings.HasPrefix(name, "net.") {
		return fmt.Errorf("%s belongs to the host and not to %s: only net.* can be set", name, n.Name)
	}
	return n.ownNetwork(ctx, "sysctl", "-q", "-w", name+"="+value)
}

// Nft loads nftables rules into the node's network namespace. They last until it powers off.
func (n *Node) Nft(ctx context.Context, rules string) error {
	return n.ownNetwork(ctx, "nft", rules)
}

// ownNetwork runs a host command in only the node's network namespace.
func (n *Node) ownNetwork(ctx context.Context, argv ...string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, err := n.leader(); err != nil { // a stopped node has no namespace
		return err
	}
	return must(ctx, n.lab.ID, nil, append([]string{"nsenter", "--net=" + n.network()}, argv...)...)
}
