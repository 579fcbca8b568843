// Package shards queries the servers of a group or cluster to find its current masters and
// replicas.
package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// ErrUnsettled indicates that a shard has no master or several. A failover may be in progress, so
// callers can retry.
var ErrUnsettled = errors.New("cannot determine the master")

// Servers describes how to connect to a group or cluster.
type Servers struct {
	Network redis.Network
	// Addrs lists all servers of a group, or at least one server of a cluster.
	Addrs    []fleet.Addr
	Password string
	Cluster  bool
	// Hostnames selects the host names of a cluster's servers, if it gives those to its clients.
	Hostnames bool
	// Own indicates whether the group has dedicated ACL users for redfleet.
	Own fleet.OwnUsers
	// ChosenLimit is set if a copy into the group may raise its maxmemory.
	ChosenLimit *ChosenLimit
}

// ChosenLimit is a maxmemory that redfleet chose, and that can be raised up to Most bytes.
type ChosenLimit struct {
	Most  int64
	Raise func(ctx context.Context, limit int64) error
}

// String returns the addresses and omits the password.
func (s Servers) String() string { return fmt.Sprint(s.Addrs) }

// Shard is a master with its replicas. A non-cluster group is one shard with all slots.
type Shard struct {
	Master fleet.Addr
	// Replicas are listed regardless of their replication lag.
	Replicas []fleet.Addr
	Slots    fleet.Slots
	// Moving lists the slots that the master is migrating or importing.
	Moving fleet.Slots
}

// Find returns the shards in slot order.
func (s Servers) Find(ctx context.Context) ([]Shard, error) {
	if s.Cluster {
		return s.cluster(ctx)
	}
	answers := queryAll(s, s.Addrs, func(server *redis.Server) (redis.Role, error) { return roleOf(ctx, server) })
	shard, err := ofGroup(answers)
	if err != nil {
		return nil, err
	}
	return []Shard{shard}, nil
}

// roleOf falls back to INFO, because the source of an import may not allow ROLE, which is an admin command.
func roleOf(ctx context.Context, server *redis.Server) (redis.Role, error) {
	role, err := server.Role(ctx)
	if redis.Refused(err) {
		if info, _ := (redis.Source{Server: server}).Info(ctx, "replication"); info["role"] == "master" {
			return redis.Role{Role: fleet.RoleMaster}, nil
		} else if info["role"] != "" {
			return redis.Role{Role: fleet.RoleReplica}, nil
		}
	}
	return role, err
}

type answer[T any] struct {
	addr  fleet.Addr
	reply T
	err   error
}

// queryAll queries the servers concurrently, because an unresponsive server takes the full timeout.
func queryAll[T any](s Servers, addrs []fleet.Addr, query func(*redis.Server) (T, error)) []answer[T] {
	answers := make([]answer[T], len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			server := s.Network.Server(addr, s.Password)
			defer server.Close()
			answers[i].addr = addr
			answers[i].reply, answers[i].err = query(server)
		})
	}
	wg.Wait()
	return answers
}

func ofGroup(answers []answer[redis.Role]) (Shard, error) {
	var masters []fleet.Addr
	var silent error
	shard := Shard{Slots: fleet.AllSlots()}
	for _, a := range answers {
		switch {
		case a.err != nil:
			silent = cmp.Or(silent, a.err)
		case a.reply.Role == fleet.RoleMaster:
			masters = append(masters, a.addr)
		default:
			shard.Replicas = append(shard.Replicas, a.addr)
		}
	}
	switch {
	case len(masters) > 1:
		return Shard{}, fmt.Errorf("%w: both %s and %s report the master role", ErrUnsettled, masters[0], masters[1])
	case len(masters) == 0 && silent != nil:
		return Shard{}, fmt.Errorf("%w: %w", ErrUnsettled, silent)
	case len(masters) == 0:
		return Shard{}, fmt.Errorf("%w: all servers report the replica role", ErrUnsettled)
	}
	shard.Master = masters[0]
	return shard, nil
}

// cluster collects the masters from all views, then queries each master for its own slots.
func (s Servers) cluster(ctx context.Context) ([]Shard, error) {
	query := func(server *redis.Server) (nodesconf.View, error) {
		view, _, err := server.Cluster(ctx)
		if err != nil || !s.Hostnames {
			return view, err
		}
		names, err := server.ClientHostnames(ctx)
		for i, n := range view.Nodes {
			view.Nodes[i].Addr.Host = cmp.Or(names[n.ID], n.Addr.Host)
		}
		return view, err
	}
	var masters []fleet.Addr
	var silent error
	for _, a := range queryAll(s, s.Addrs, query) {
		silent = cmp.Or(silent, a.err)
		for _, n := range a.reply.Nodes {
			if n.ID == a.reply.Myself && n.Addr.Host == "" { // a server learns its address only from a peer
				n.Addr = a.addr
			}
			if !n.Replica && len(n.Slots) > 0 && !slices.Contains(masters, n.Addr) {
				masters = append(masters, n.Addr)
			}
		}
	}
	if len(masters) == 0 && silent != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsettled, silent)
	}
	return ofCluster(queryAll(s, masters, query))
}

func ofCluster(answers []answer[nodesconf.View]) (all []Shard, _ error) {
	var owned fleet.Slots
	var silent error
	for _, a := range answers {
		silent = cmp.Or(silent, a.err)
		self := a.reply.Self()
		if a.err != nil || self.Replica || len(self.Slots) == 0 {
			continue
		}
		if twice := owned.Common(self.Slots); len(twice) > 0 {
			return nil, fmt.Errorf("%w: %s and another master both own slots %s", ErrUnsettled, a.addr, twice.Brief())
		}
		owned = owned.With(self.Slots)
		shard := Shard{Master: a.addr, Slots: self.Slots, Moving: a.reply.Open()}
		for _, n := range a.reply.Nodes {
			if n.Replica && n.Follows == self.ID && !n.Failed {
				shard.Replicas = append(shard.Replicas, n.Addr)
			}
		}
		all = append(all, shard)
	}
	if open := fleet.AllSlots().Without(owned); len(open) > 0 {
		return nil, fmt.Errorf("%w of slots %s: %w", ErrUnsettled, open.Brief(), cmp.Or(silent, errors.New("no server claims them")))
	}
	slices.SortFunc(all, func(a, b Shard) int { return cmp.Compare(a.Slots[0].First, b.Slots[0].First) })
	return all, nil
}

// Of returns the group's servers that the goals assign to run.
func Of(state fleet.State, group, password string) Servers {
	s := Servers{Password: password, Cluster: state.Cluster(group) != nil, Own: state.Groups[group].UserList.Own}
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		for _, g := range state.Goals[node].Instances {
			if g.Group == group && g.Kind == fleet.KindRedis && g.Assigned == fleet.Running {
				s.Addrs = append(s.Addrs, g.Addr)
			}
		}
	}
	return s
}

// Open is like Of, but decrypts the password from sec and uses TLS if the group does.
func Open(state fleet.State, key secret.Key, sec fleet.Secret, via redis.Network) (Servers, error) {
	password, err := key.Decrypt(sec.Sealed, sec.Recipient)
	if err != nil {
		return Servers{}, fmt.Errorf("decrypting the password of group %q: %w", sec.Group, err)
	}
	issuer, err := pki.DecryptIssuer(key, sec)
	if err != nil {
		return Servers{}, err
	}
	s := Of(state, sec.Group, password.Reveal())
	s.Network = via.Over(state.TLSMode(sec.Group), issuer.ClientConfig())
	s.Network.Admin = state.Admin(sec.Group)
	return s, nil
}
