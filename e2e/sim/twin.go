package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// twinFor is how long an operator looks at status before he does something.
	twinFor = 20 * time.Second
	// resetGap is what docs/operations/troubleshooting.md wants between the resets of two sentinels.
	resetGap = 30 * time.Second
)

// forgetTwin does what docs/operations/troubleshooting.md says of a ghost that no request is about, once
// for each sentinel in a run: a second machine had a node's name while Consul's records
// were lost and rebuilt (M4), became a member in its place, and was taken away. No record
// tells of it, and a group that forms is not reset by redfleet. The operator
// resets one sentinel after the other; that the group is whole after that is judged like
// all else.
func (w *World) forgetTwin(ctx context.Context, says string) {
	if !w.judge.twins() || w.now() < max(w.schedule.end()+twinFor, w.resetAt+resetGap) {
		return
	}
	for _, n := range w.members() {
		group, port, lists := listsTwin(says, n.name)
		if w.isOff(n.host) || !lists {
			continue
		}
		w.resetAt = w.now()
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		replies, err := w.clients.talk(ctx, fmt.Sprintf("%s:2%s", n.host, port), "AUTH "+w.password(fleet.InstanceID("redis-"+group+"-"+port)), "SENTINEL RESET "+group)
		w.trace(operatorName, "has the sentinel on %s forget a second machine that is gone: %v %v", n.name, replies, err)
		w.cover.rule("a second machine under one name, forgotten by hand")
		return
	}
}

// listsTwin: status says that a node's sentinel lists a second machine of the simulation
// (its address ends with 2 and the number of the node whose name it has), of which group,
// and at which port.
func listsTwin(says, node string) (group, port string, lists bool) {
	group, _, named := strings.Cut(strings.TrimPrefix(says, "group "), " is ")
	_, tail, found := strings.Cut(says, "the sentinel on "+node+" lists a foreign server, 10.0.0.2")
	number, tail, ends := strings.Cut(tail, ":")
	if len(tail) < len("6379") || !named || !found || !ends || len(number) != 1 {
		return "", "", false
	}
	return group, tail[:len("6379")], true
}

// twinHost returns the address of a second machine that runs under the node's name.
func (n *node) twinHost() string { return "10.0.0.2" + n.name[1:] }
