// Package uninstalled removes from Consul what a fleet left there whose machines no
// longer run redfleet, so that its name is free for a new one. It touches nothing on a
// machine: data folders and keys stay where they are.
package uninstalled

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// ErrLives: something of the fleet still runs.
var ErrLives = errors.New("the fleet is not uninstalled")

// Left is what a fleet left in Consul.
type Left struct {
	Fleet string `json:"fleet"`
	// Groups are those whose records, sealed passwords among them, are there.
	Groups []string `json:"groups"`
	// Nodes are those that reported, each with its address.
	Nodes []Node `json:"nodes"`
	// Keys are all records, Services the IDs of those services that this machine's
	// Consul agent has.
	Keys     []string `json:"keys"`
	Services []string `json:"services"`
	// Lives names what still runs; nothing is removed while there is any.
	Lives []string `json:"lives"`
	// Removed: it was done.
	Removed bool `json:"removed"`

	entries []consul.Entry
}

// Node is a machine that was in the fleet.
type Node struct {
	Node    string `json:"node"`
	Address string `json:"address"`
}

// Look reads all that the fleet left. It needs the right to read all of the fleet's keys.
func Look(ctx context.Context, client *consul.Client, name string) (*Left, error) {
	var entries []consul.Entry
	for _, folder := range fleet.KeysOf(name).All() {
		some, err := client.List(ctx, folder)
		if err != nil {
			return nil, fmt.Errorf("reading the records of fleet %q: %w", name, err)
		}
		entries = append(entries, some...)
	}
	services, err := client.AgentServices(ctx)
	if err != nil {
		return nil, err
	}
	l := leftOf(name, entries)
	for id, s := range services {
		if s.Meta["fleet"] == name {
			l.Services = append(l.Services, id)
		}
	}
	slices.Sort(l.Services)
	return l, nil
}

// leftOf sorts the records. Whoever lives holds a key with a session: an agent or a proxy its
// report, a coordinator the lease, a verb its lock.
func leftOf(name string, entries []consul.Entry) *Left {
	keys := fleet.KeysOf(name)
	l := &Left{Fleet: name, Groups: []string{}, Nodes: []Node{}, Keys: []string{}, Services: []string{}, Lives: []string{}, entries: entries}
	for _, e := range entries {
		l.Keys = append(l.Keys, e.Key)
		switch {
		case strings.HasPrefix(e.Key, keys.Groups()):
			l.Groups = append(l.Groups, fleet.Base(e.Key))
		case strings.HasPrefix(e.Key, keys.Reports()):
			n := Node{Node: fleet.Base(e.Key), Address: "an unknown address"}
			if r, err := records.Decode[fleet.Report](e.Key, e.Value); err == nil {
				n.Address = r.Address
			}
			l.Nodes = append(l.Nodes, n)
			if e.Session != "" {
				l.Lives = append(l.Lives, fmt.Sprintf("the agent of %s at %s", n.Node, n.Address))
			}
		case e.Session == "" || strings.HasPrefix(e.Key, keys.Claims()) || strings.HasPrefix(e.Key, keys.Newsroom()): // an agent's, which is named already
		case strings.HasPrefix(e.Key, keys.Folders()): // the coordinator's, likewise
		case strings.HasPrefix(e.Key, keys.Proxies()):
			l.Lives = append(l.Lives, "the proxy "+fleet.Base(e.Key))
		case e.Key == keys.Lease():
			l.Lives = append(l.Lives, fmt.Sprintf("the coordinator %s", e.Value))
		default:
			l.Lives = append(l.Lives, "who holds "+e.Key)
		}
	}
	return l
}

// Nothing: there is nothing to remove.
func (l *Left) Nothing() bool { return len(l.Keys) == 0 && len(l.Services) == 0 }

// Refusal says why nothing may be removed; nil where it may.
func (l *Left) Refusal() error {
	if len(l.Lives) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s is still there. Stop redfleet-agent, redfleet-coordinator and redfleet-proxy on every machine first "+
		"(docs/getting-started/install.md, Uninstall); Consul takes up to 4 minutes to notice that one has ended", ErrLives, strings.Join(l.Lives, ", "))
}

// Remove removes the records, each only as it was when Look read it, and the services.
// The control record goes last: until then nobody takes the rest for a new fleet, and a
// run that was cut off can be made again. consul.ErrConflict: somebody wrote meanwhile.
func (l *Left) Remove(ctx context.Context, client *consul.Client) error {
	if err := l.Refusal(); err != nil {
		return err
	}
	for _, ops := range l.batches() {
		if _, err := client.Txn(ctx, ops...); err != nil {
			return fmt.Errorf("removing the records of fleet %q: %w", l.Fleet, err)
		}
	}
	for _, id := range l.Services {
		if err := client.Deregister(ctx, id); err != nil {
			return err
		}
	}
	l.Removed = true
	return nil
}

// batches begins with the reports, which an agent that came back would have changed.
func (l *Left) batches() [][]consul.Op {
	keys := fleet.KeysOf(l.Fleet)
	turn := func(key string) int {
		switch {
		case strings.HasPrefix(key, keys.Reports()):
			return 0
		case key == keys.Control():
			return 2
		}
		return 1
	}
	entries := slices.Clone(l.entries)
	slices.SortStableFunc(entries, func(a, b consul.Entry) int { return turn(a.Key) - turn(b.Key) })
	var ops []consul.Op
	for _, e := range entries {
		ops = append(ops, consul.DeleteCAS(e.Key, e.Index))
	}
	return slices.Collect(slices.Chunk(ops, consul.MaxTxnOps))
}
