package replace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/copies"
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
func (sh shape) removeNode() *decision {
	if why := leaving(sh.state, fleet.Operation{Groups: []string{sh.rec.Name}}); why != "" {
		return &decision{waits: why}
	}
	node := sh.nextLeaver()
	if node == "" {
		return nil
	}
	next, what := sh.withoutNode(node)
	p := Plan{Node: node, Groups: []Change{{Before: sh.is, After: next}}}
	p.checkGroup(sh.state, p.Groups[0], "")
	why := cmp.Or(strings.Join(p.Refused, "; "), promoting(sh.state, p))
	if why == "" && len(p.Moves) == 0 {
		return sh.write(next, sh.joining, "removing "+what+" on "+node+"; the files are kept")
	}
	forgetting := sh.forgetLeavers() // until forgotten, former members count as voters and fail checks
	switch {
	case forgetting != nil && (why == "" || forgetting.waits == ""):
		return forgetting
	case why != "":
		return &decision{waits: what + " on " + node + " cannot be removed yet: " + why}
	}
	return sh.requestSwitchover(node)
}

// nextLeaver returns the next node to lose an instance. Down nodes come first and the master last, so
// that it moves only once.
func (sh shape) nextLeaver() string {
	var down, up, master []string
	for _, m := range slices.Concat(sh.servers, sh.sentinels) {
		server := find(sh.servers, m.Addr) != nil
		switch {
		case server && slices.Contains(sh.want.Nodes, m.Node), !server && slices.Contains(sh.want.Sentinel.Nodes, m.Node):
		case !m.up:
			down = append(down, m.Node)
		case server && m.inst.Redis.Role == fleet.RoleMaster:
			master = append(master, m.Node)
		default:
			up = append(up, m.Node)
		}
	}
	return cmp.Or(slices.Concat(without(slices.Concat(down, up), master...), master)...)
}

// withoutNode returns the group without node's unwanted instances, and a description of them.
func (sh shape) withoutNode(node string) (next fleet.GroupSpec, what string) {
	next = sh.is
	var parts []string
	if slices.Contains(without(next.Nodes, sh.want.Nodes...), node) {
		next.Nodes, parts = without(next.Nodes, node), append(parts, "the server")
	}
	if s, want := &next.Sentinel, sh.want.Sentinel; slices.Contains(without(s.Nodes, want.Nodes...), node) {
		s.Nodes, parts = without(s.Nodes, node), append(parts, "the sentinel")
		s.Quorum = quorum(want.Quorum, len(want.Nodes), len(s.Nodes))
	}
	return next, strings.Join(parts, " and ")
}

// failedCheck names a failed check other than drift and full memory, which do not reduce fault tolerance.
func (sh shape) failedCheck() string {
	full := len(assess.FullMasters(sh.state, sh.rec.Name)) > 0
	for _, c := range assess.Group(sh.state, sh.rec.Name).Checks {
		if !c.OK && c.Name != assess.CheckDrift && (c.Name != assess.CheckWritable || !full) {
			return "check " + c.Name + " is failing"
		}
	}
	return ""
}

// requestSwitchover requests a switchover as a separate operation.
func (sh shape) requestSwitchover(from string) *decision {
	tries := 0
	var last fleet.Operation
	for _, op := range failover.AskedBy(sh.state, sh.op) {
		if slices.Contains(op.Groups, sh.rec.Name) && !op.At.Before(sh.op.Since) {
			tries, last = tries+1, op
		}
	}
	switch why := sh.failedCheck(); {
	case failover.Lossy(last):
		return &decision{failed: failover.Loss(last)}
	case sh.state.Now.Sub(last.Since) < switchoverDelay:
		return &decision{waits: "waiting for the master to move away from " + from}
	case tries >= maxSwitchovers:
		return &decision{failed: fmt.Sprintf("after %d attempts, the master has not moved away from %s (%s)", tries, from, last.Outcome)}
	case why != "":
		return &decision{waits: "its master cannot be moved away from " + from + " yet: " + why}
	}
	move := sh.op
	move.Node = from
	r := copies.BeforeSwitchover(sh.state, move, sh.rec.Name)
	switch gate, why := copies.Decide(r, sh.o.Compared, sh.state.Now, operation.SkipCopies(sh.op)); gate {
	case copies.Open:
		ask := failover.For(sh.state, sh.op, sh.o.ID(), sh.rec.Name, from, assess.CheckDrift)
		events := operation.Unproven(sh.state, sh.rec.Name, move, why)
		return &decision{step: operation.Step{Operations: []fleet.Operation{ask}, Events: events}}
	case copies.Due:
		return &decision{step: operation.Compare(r)}
	case copies.Closed:
		return &decision{failed: "the copies gate is closed: " + why}
	default:
		return &decision{waits: why}
	}
}

// forgetLeavers resets the sentinels one at a time to drop former members. It defers to a pending
// `node remove`, which does the same and may remove a sentinel that this would wait for.
func (sh shape) forgetLeavers() *decision {
	if node, _ := sh.returned(sh.state); node == "" && lastToken(sh.rec) == nil {
		return nil
	}
	if sh.is.SameMembers(sh.want) && len(open(sh.state, fleet.OperationReplace, sh.rec.Name)) > 0 {
		return nil
	}
	switch t := sh.nextResetNow("", sh.o); {
	case t.node != "":
		counted, failed := sh.countReset(sh.op)
		return &decision{failed: failed, result: counted.Result,
			step: operation.Step{Groups: []fleet.Group{withToken(sh.memberSet, t.node, sh.op)}, Events: []fleet.Event{toForget(sh.state, sh.rec.Name, t.node, sh.op)}}}
	case t.waits != "":
		return &decision{waits: t.waits}
	}
	return &decision{step: operation.Step{Groups: []fleet.Group{withoutToken(sh.rec)}}}
}
