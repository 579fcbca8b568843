package replace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// switchoverDelay is the delay between switchovers, which lets reports catch up.
	switchoverDelay = 10 * time.Second
	// maxSwitchovers limits switchover attempts, since each can pause writes.
	maxSwitchovers = 3
)

// removeNode removes one node's unwanted instances under the rules of `node remove`, once previously
// removed ones are down.
func (g shape) removeNode() *decision {
	if why := leaving(g.w, fleet.Operation{Groups: []string{g.rec.Name}}); why != "" {
		return &decision{waits: why}
	}
	node := g.nextLeaver()
	if node == "" {
		return nil
	}
	next, what := g.withoutNode(node)
	p := Plan{Node: node, Groups: []Change{{Before: g.is, After: next}}}
	p.checkGroup(g.w, p.Groups[0])
	why := cmp.Or(strings.TrimPrefix(strings.Join(p.Refused, "; "), "group "+g.rec.Name+": "), promoting(g.w, p))
	if why == "" && len(p.Moves) == 0 {
		return g.write(next, g.joining, "removing "+what+" on "+node+"; the files are kept")
	}
	forgetting := g.forgetLeavers() // until forgotten, former members count as voters and fail checks
	switch {
	case forgetting != nil && (why == "" || forgetting.waits == ""):
		return forgetting
	case why != "":
		return &decision{waits: what + " on " + node + " cannot be removed yet: " + why}
	}
	return g.requestSwitchover(node)
}

// nextLeaver returns the next node to lose an instance. Down nodes come first and the master last, so
// that it moves only once.
func (g shape) nextLeaver() string {
	var down, up, master []string
	for _, s := range slices.Concat(g.servers, g.sentinels) {
		server := find(g.servers, s.Addr) != nil
		switch {
		case server && slices.Contains(g.want.Nodes, s.Node), !server && slices.Contains(g.want.Sentinel.Nodes, s.Node):
		case !s.up:
			down = append(down, s.Node)
		case server && s.inst.Redis.Role == fleet.RoleMaster:
			master = append(master, s.Node)
		default:
			up = append(up, s.Node)
		}
	}
	return cmp.Or(slices.Concat(without(slices.Concat(down, up), master...), master)...)
}

// withoutNode returns the group without node's unwanted instances, and a description of them.
func (g shape) withoutNode(node string) (next fleet.GroupSpec, what string) {
	next = g.is
	var parts []string
	if slices.Contains(without(next.Nodes, g.want.Nodes...), node) {
		next.Nodes, parts = without(next.Nodes, node), append(parts, "the server")
	}
	if s, want := &next.Sentinel, g.want.Sentinel; slices.Contains(without(s.Nodes, want.Nodes...), node) {
		s.Nodes, parts = without(s.Nodes, node), append(parts, "the sentinel")
		s.Quorum = quorum(want.Quorum, len(want.Nodes), len(s.Nodes))
	}
	return next, strings.Join(parts, " and ")
}

// failedCheck names a failed check other than drift, which does not reduce fault tolerance.
func (g shape) failedCheck() string {
	for _, c := range assess.Group(g.w, g.rec.Name).Checks {
		if !c.OK && c.Name != assess.CheckDrift {
			return "check " + c.Name + " is failing"
		}
	}
	return ""
}

// requestSwitchover requests a switchover as a separate operation.
func (g shape) requestSwitchover(from string) *decision {
	tries := 0
	var last fleet.Operation
	for _, r := range failover.AskedBy(g.w, g.r) {
		if slices.Contains(r.Groups, g.rec.Name) && !r.At.Before(g.r.Since) {
			tries, last = tries+1, r
		}
	}
	switch why := g.failedCheck(); {
	case failover.Lossy(last):
		return &decision{failed: failover.Loss(last)}
	case g.w.Now.Sub(last.Since) < switchoverDelay:
		return &decision{waits: "waiting for the master to move away from " + from}
	case tries >= maxSwitchovers:
		return &decision{failed: fmt.Sprintf("after %d attempts, the master has not moved away from %s (%s)", tries, from, last.Outcome)}
	case why != "":
		return &decision{waits: "its master cannot be moved away from " + from + " yet: " + why}
	}
	ask := failover.For(g.w, g.r, g.o.ID(), g.rec.Name, from, assess.CheckDrift)
	return &decision{step: operation.Step{Requests: []fleet.Operation{ask}}}
}

// forgetLeavers resets the sentinels one at a time to drop former members. It defers to a pending
// `node remove`, which does the same and may remove a sentinel that this would wait for.
func (g shape) forgetLeavers() *decision {
	if node, _ := g.returned(g.w); node == "" && lastToken(g.rec) == nil {
		return nil
	}
	if g.is.SameMembers(g.want) && len(open(g.w, fleet.OperationReplace, g.rec.Name)) > 0 {
		return nil
	}
	switch t := g.nextResetNow("", g.o); {
	case t.node != "":
		counted, failed := g.countReset(g.r)
		return &decision{failed: failed, result: counted.Result,
			step: operation.Step{Groups: []fleet.Group{withToken(g.memberSet, t.node, g.r)}, Events: []fleet.Event{toForget(g.w, g.rec.Name, t.node, g.r)}}}
	case t.waits != "":
		return &decision{waits: t.waits}
	}
	return &decision{step: operation.Step{Groups: []fleet.Group{withoutToken(g.rec)}}}
}
