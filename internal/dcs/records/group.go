package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// LoadGroup reads only what is needed to assess one group: its nodes' goals and reports, and its
// service. If a record is missing, it reads the whole fleet.
func LoadGroup(ctx context.Context, c *consul.Client, name, group string, now time.Time) (fleet.State, error) {
	state, err := groupRecords(ctx, c, name, group, now)
	if errors.Is(err, consul.ErrConflict) || errors.Is(err, consul.ErrTooLarge) {
		state, err = LoadState(ctx, c, name, now, false)
	}
	if err != nil {
		return state, err
	}
	return WithServiceOf(ctx, c, name, group, state)
}

func groupRecords(ctx context.Context, c *consul.Client, name, group string, now time.Time) (fleet.State, error) {
	k := fleet.KeysOf(name)
	optional := []string{k.SpecPart(group + "/"), k.Locations(), k.Operations()}
	entries, err := c.Read(ctx, []string{k.Spec(), k.Group(group)}, optional)
	if err != nil {
		return fleet.State{}, err
	}
	known := Cache{only: group}
	for state := known.StateOf(name, entries, now); ; {
		nodes := nodesOf(state, group)
		keys := []string{k.Control()} // read atomically with the reports, which must not be newer
		for _, node := range nodes {
			keys = append(keys, k.Goal(node), k.Report(node), k.News(node))
		}
		more, err := c.Read(ctx, keys, nil)
		if state = known.StateOf(name, slices.Concat(entries, more), now); err != nil || len(nodesOf(state, group)) <= len(nodes) {
			return state, err
		}
	}
}

// nodesOf returns a group's nodes, including departing nodes named only in peers' goals.
func nodesOf(state fleet.State, group string) []string {
	nodes := state.Parts().Nodes(group)
	for _, goal := range state.Goals {
		for _, i := range goal.Instances {
			if i.Group != group {
				continue
			}
			nodes = append(nodes, fleet.NodesOf(slices.Concat(i.Servers, i.Sentinels))...)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// WithProxies adds the proxy reports to the records. The leader does not watch them.
func WithProxies(ctx context.Context, r Reader, name string, state fleet.State) (fleet.State, error) {
	entries, err := r.List(ctx, fleet.KeysOf(name).Proxies())
	state.Proxies = StateOf(name, entries, state.Now).Proxies
	return state, err
}

// WithServiceOf adds the catalog entries of one group to the records.
func WithServiceOf(ctx context.Context, r Reader, name, group string, state fleet.State) (_ fleet.State, err error) {
	state.Services, err = Services(ctx, r, state.Parts().Of(group).Spec)
	state.Silent = Silent(name, state.Services)
	return state, err
}
