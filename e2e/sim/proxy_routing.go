package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/routing"
)

const (
	// sentinelPollInterval is the interval for polling the sentinels.
	sentinelPollInterval = 20*time.Millisecond + 13*time.Nanosecond
	// proxyRouteTimeout is how long proxies may take to route to the master of a stable group.
	proxyRouteTimeout = 5 * time.Second
)

// Coverage rules that runs with proxies must reach.
const (
	proxiesMoved = "through a proxy: writes reach another master"
	proxiesSwift = "through a proxy: writes resume within 0.5 s of the sentinels' switch"
	proxiesLead  = "through a proxy: both lead to the master in the end"
)

// naming is a master named by a majority of sentinels, as seen by one proxy, or globally if to is
// nil.
type naming struct {
	to     *proxy
	master fleet.Addr
}

// arrival is a write at a master's host.
type arrival struct {
	*write
	master fleet.Addr
	when   time.Duration
}

// watch polls the sentinels until ctx is done.
func (c *proxyChecker) watch(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, sentinelPollInterval) {
		for _, pr := range c.w.proxies {
			if route := pr.known.Load(); route != nil {
				c.poll(pr, pr.host, route)
			}
		}
		// Only fleet-wide faults separate the second proxy from Consul.
		if route := c.w.proxies[1].known.Load(); route != nil {
			c.poll(nil, "", route)
		}
		c.checkArrivals()
	}
}

func (c *proxyChecker) poll(to *proxy, host string, route *fleet.Route) {
	votes := map[fleet.Addr]int{}
	for _, m := range route.Sentinels {
		master := c.w.redis.Names(host, m.Addr, route.MasterName)
		if votes[master]++; votes[master] == fleet.Majority(len(route.Sentinels)) {
			c.mu.Lock()
			c.named[naming{to, master}] = c.w.now()
			c.mu.Unlock()
		}
	}
}

// checkArrivals checks the lease and fence for recent writes. It runs after a poll, because a proxy
// can find a new master between polls.
func (c *proxyChecker) checkArrivals() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.arrivals {
		if late := a.when - c.named[naming{a.by.x, a.master}] - sentinelPollInterval; late > routing.Fence {
			c.w.fail("proxy-lease", "%s reaches %s %v after most sentinels named that to its proxy", a.value, a.master, late)
		}
		switch {
		case a.master == c.master:
		case c.named[naming{nil, a.master}] < c.since: // not named by the sentinels since the last switch
			c.w.fail("proxy-fence", "%s reaches %s, %v after a write reached its successor %s", a.value, a.master, a.when-c.since, c.master)
		default:
			if c.w.trace("judge", "writes through proxies reach %s", a.master); c.since > 0 {
				c.w.cover.rule(proxiesMoved)
			}
			if c.since > 0 && a.when-c.named[naming{nil, c.master}] < 500*time.Millisecond {
				c.w.cover.rule(proxiesSwift)
			}
			c.master, c.since = a.master, a.when
		}
	}
	c.arrivals = c.arrivals[:0]
}

// checkRouting checks that a new write through each proxy reaches the master of the stable group. A nil
// proxyChecker does nothing.
func (c *proxyChecker) checkRouting(ctx context.Context) {
	if c == nil {
		return
	}
	routeless := func(pr *proxy) bool { return pr.known.Load() == nil }
	if slices.ContainsFunc(c.w.proxies, routeless) && c.w.verifyProblem() != "" {
		c.w.cover.rule("through a proxy: nothing, since Consul never had the group as one that serves")
		return
	}
	if slices.ContainsFunc(c.w.proxies, routeless) && c.w.schedule.has(Rollback) {
		pause(ctx, 25*time.Second) // only a leader writes the first route, and a restored lease has to expire first
	}
	since := c.w.now()
	for why := c.misrouted(since); why != ""; why = c.misrouted(since) {
		if c.w.now() > since+proxyRouteTimeout {
			c.w.fail("proxy-leads", "%v after the group came to rest %s", proxyRouteTimeout, why)
			return
		}
		pause(ctx, 100*time.Millisecond)
	}
	c.w.cover.rule(proxiesLead)
}

func (c *proxyChecker) misrouted(since time.Duration) string {
	for _, pr := range c.w.proxies {
		c.mu.Lock()
		var last write
		if c.passed[pr] != nil {
			last = *c.passed[pr]
		}
		c.mu.Unlock()
		if last.began <= since {
			return "no write has gone through " + pr.name
		}
		if !c.w.takesWritesAt(last.at) {
			return fmt.Sprintf("%s leads to %s, which is not the master", pr.name, last.at)
		}
	}
	return ""
}

// takesWritesAt reports whether at is a writable server of group main.
func (w *World) takesWritesAt(at fleet.Addr) bool {
	if w.schedule.Cluster == 0 && !slices.ContainsFunc(w.members(), func(n *node) bool { return n.host == at.Host }) {
		return false
	}
	p := w.systemd[at.Host].serverAt(at.Port)
	return p != nil && p.TakesWrites()
}
