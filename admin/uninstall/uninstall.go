// Package uninstall removes an uninstalled fleet from Consul, so that its name can be reused. It
// leaves the nodes' data directories and keys untouched.
package uninstall

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ErrStillRunning indicates that part of the fleet is still running.
var ErrStillRunning = errors.New("the fleet is not uninstalled")

// Left is what a fleet left in Consul.
type Left struct {
	Fleet string `json:"fleet"`
	// Groups lists the groups that still have records, including encrypted passwords.
	Groups []string `json:"groups"`
	// Nodes lists the nodes that have a report.
	Nodes []Node `json:"nodes"`
	// Keys lists all of the fleet's Consul keys. Services lists the fleet's service IDs on the local Consul agent.
	Keys     []string `json:"keys"`
	Services []string `json:"services"`
	// Lives describes the components that are still running, which block the removal.
	Lives []string `json:"lives"`
	// Removed is true once the keys and services are removed.
	Removed bool `json:"removed"`

	entries []consul.Entry
}

// Node is a former node of the fleet.
type Node struct {
	Node    string `json:"node"`
	Address string `json:"address"`
}

// Inspect reads the fleet's remaining records and services. It needs read access to all fleet keys.
func Inspect(ctx context.Context, client *consul.Client, name string) (*Left, error) {
	var entries []consul.Entry
	for _, prefix := range fleet.KeysOf(name).All() {
		some, err := client.List(ctx, prefix)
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

// leftOf classifies the records. Every running component locks a key with its session: an agent or
// proxy its report, a coordinator the lease, and a command its lock.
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
		case e.Session == "" || strings.HasPrefix(e.Key, keys.Claims()) || strings.HasPrefix(e.Key, keys.NewsPrefix()): // the agent is already listed
		case strings.HasPrefix(e.Key, keys.GroupPrefixes()): // the coordinator is already listed
		case strings.HasPrefix(e.Key, keys.Proxies()):
			l.Lives = append(l.Lives, "the proxy "+fleet.Base(e.Key))
		case e.Key == keys.Lease():
			l.Lives = append(l.Lives, fmt.Sprintf("the coordinator %s", e.Value))
		default:
			l.Lives = append(l.Lives, "the holder of lock "+e.Key)
		}
	}
	return l
}

// Empty reports whether there is nothing to remove.
func (l *Left) Empty() bool { return len(l.Keys) == 0 && len(l.Services) == 0 }

// Refusal returns an ErrStillRunning error if any component is still running.
func (l *Left) Refusal() error {
	if len(l.Lives) == 0 {
		return nil
	}
	return fmt.Errorf("%w; still running: %s. Stop redfleet-agent, redfleet-coordinator and redfleet-proxy on every host first "+
		"(docs/getting-started/manual-install.md, Uninstall); Consul takes up to 4 minutes to detect a stopped daemon", ErrStillRunning, strings.Join(l.Lives, ", "))
}

// Remove deletes the records and services. It returns consul.ErrConflict if a record changed since
// Inspect. The control record is deleted last, so the remainder is never mistaken for a new fleet and
// an interrupted run can be repeated.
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

// batches returns the delete transactions. Reports come first, to detect a restarted agent early.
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
