package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// proxyChecker checks the outcome of proxied writes. It implements redismodel.Witness.
type proxyChecker struct {
	w *World

	mu     sync.Mutex
	writes map[string]*write
	// master received the latest write, and since is when writes switched to it.
	master fleet.Addr
	since  time.Duration
	// named is when a majority last named each master. arrivals are checked after the next poll.
	named    map[naming]time.Duration
	arrivals []arrival
	// passed is each proxy's last acknowledged write. newest is each writer's highest executed
	// number.
	passed map[*proxy]*write
	newest map[*writer]int
}

// write is one proxied write.
type write struct {
	by     *writer
	number int
	value  string
	began  time.Duration
	// at is the server that executed the write. overtaken is true if a later write of the same
	// writer ran first.
	at        fleet.Addr
	overtaken bool
	// refusal is a reply stating that the write was not executed.
	refusal string
}

func newProxyChecker(w *World) *proxyChecker {
	return &proxyChecker{w: w, writes: map[string]*write{}, named: map[naming]time.Duration{}, passed: map[*proxy]*write{}, newest: map[*writer]int{}}
}

func (c *proxyChecker) begin(by *writer, number int) *write {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := &write{by: by, number: number, value: fmt.Sprintf("%s#%d", by.name, number), began: c.w.now()}
	c.writes[one.value] = one
	return one
}

// find returns the proxied write for a command, or nil. The caller holds mu.
func (c *proxyChecker) find(args []string) *write {
	if len(args) != 3 || !strings.HasPrefix(args[1], proxiedKey) {
		return nil
	}
	return c.writes[args[2]]
}

// Reached records a write for the lease and fence checks, which do not apply to clusters.
func (c *proxyChecker) Reached(master fleet.Addr, args []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one := c.find(args); one != nil && c.w.schedule.Cluster == 0 {
		c.arrivals = append(c.arrivals, arrival{one, master, c.w.now()})
	}
}

// Wrote checks that no write executes twice or after a refusal.
func (c *proxyChecker) Wrote(server fleet.Addr, args []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.find(args)
	switch {
	case one == nil:
		return
	case one.at != fleet.Addr{}:
		c.w.fail("proxy-once", "%s is carried out by %s, and was by %s before", one.value, server, one.at)
	case one.refusal != "":
		c.w.fail("proxy-refused", "%s is carried out by %s, after its client received %q", one.value, server, one.refusal)
	}
	one.at, one.overtaken = server, c.newest[one.by] > one.number
	c.newest[one.by] = max(c.newest[one.by], one.number)
}

// checkReply checks a client's reply against the actual outcome.
func (c *proxyChecker) checkReply(one *write, answer string) {
	code, _, _ := strings.Cut(answer, " ")
	if code != "OK" {
		c.w.cover.rule("through a proxy: " + code)
		c.failed(one.value, answer)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch done := one.at != (fleet.Addr{}); {
	case code == "INDOUBT":
	case code != "OK" && done:
		c.w.fail("proxy-refused", "%s was carried out by %s, and its client receives %q", one.value, one.at, answer)
	case code != "OK":
		one.refusal = answer
	case !done:
		c.w.fail("proxy-once", "%s is acknowledged, and no server has carried it out", one.value)
	case one.overtaken:
		c.w.fail("proxy-order", "%s is acknowledged, and was carried out after a later one", one.value)
	default:
		c.passed[one.by.x] = one
		c.w.cover.rule("through a proxy: OK")
	}
}

// failed records a client-visible error, which is a violation in a fault-free run.
func (c *proxyChecker) failed(who, what string) {
	c.w.trace("writer", "%s: %s", who, what)
	if c.w.schedule.calm() {
		c.w.fail("proxy-unnoticed", "without any fault, %s: %s", who, what)
	}
}

// calm reports whether the schedule has no faults, only moves of masters or slots and security
// changes.
func (s Schedule) calm() bool {
	return !slices.ContainsFunc(s.Events, func(e Event) bool {
		return !slices.Contains([]Kind{Apply, MoveMaster, LeaveMaster, ScaleCluster}, e.Kind) && !slices.Contains(securityKinds(), e.Kind)
	})
}
