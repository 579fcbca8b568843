package watch

import (
	"context"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Claims holds the latest claim of each group. It is safe for concurrent use.
type Claims struct {
	Consul *consul.Client
	Keys   fleet.Keys
	// Wake is called when a claim is held.
	Wake func()

	mu   sync.Mutex
	seen map[string]consul.Entry
	// stop cancels each group's watch.
	stop map[string]context.CancelFunc
	work sync.WaitGroup
}

// Watch watches the claims of the goal's groups and stops all other watches.
func (c *Claims) Watch(ctx context.Context, goal fleet.Goal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop == nil {
		c.seen, c.stop = map[string]consul.Entry{}, map[string]context.CancelFunc{}
	}
	groups := watchedGroups(goal)
	for group, stop := range c.stop {
		if !slices.Contains(groups, group) {
			stop()
			delete(c.stop, group)
			delete(c.seen, group)
		}
	}
	for _, group := range groups {
		if c.stop[group] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		c.stop[group] = cancel
		c.work.Go(func() {
			_ = c.Consul.WatchKey(ctx, c.Keys.Claim(group), func(e consul.Entry, _ bool) { c.set(group, e) })
		})
	}
}

func (c *Claims) set(group string, e consul.Entry) {
	c.mu.Lock()
	if c.stop[group] != nil {
		c.seen[group] = e
	}
	c.mu.Unlock()
	if e.Session != "" {
		c.Wake()
	}
}

// Active returns the group's claim and its entry, and whether a session holds it.
func (c *Claims) Active(g fleet.InstanceGoal) (fleet.Claim, consul.Entry, bool) {
	c.mu.Lock()
	e := c.seen[g.Group]
	c.mu.Unlock()
	if e.Session == "" {
		return fleet.Claim{}, e, false
	}
	claim, err := records.Decode[fleet.Claim](e.Key, e.Value)
	return claim, e, err == nil && claim.GroupID == g.GroupID
}

// Close stops the watches.
func (c *Claims) Close() {
	c.mu.Lock()
	for _, stop := range c.stop {
		stop()
	}
	c.mu.Unlock()
	c.work.Wait()
}

// watchedGroups returns the groups whose claims the node watches: Sentinel groups past bootstrap.
func watchedGroups(goal fleet.Goal) []string {
	var groups []string
	for _, g := range goal.Instances {
		if g.Monitor != nil && g.Seed == nil && !slices.Contains(groups, g.Group) {
			groups = append(groups, g.Group)
		}
	}
	return groups
}
