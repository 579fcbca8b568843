package sim

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// stalledReplicaWait is how long the operator waits before intervening.
const stalledReplicaWait = 20 * time.Second

// promoteLaggingReplica follows the advice of status, once per run, if the group is deliberately waiting
// for an operator (hazard S19): the last master's data is lost, and every replica with data has
// priority 0 because it was not seen to catch up. Status must report both facts and name the
// replicas. The result is still checked for data-wins.
func (w *World) promoteLaggingReplica(ctx context.Context) {
	if w.promoted || w.now() < w.schedule.end()+stalledReplicaWait {
		return
	}
	says := w.verifyProblem()
	names, found := ineligibleReplicas(says)
	if !found {
		return
	}
	for _, name := range names {
		if strings.Contains(says, "redfleet undrain "+name) {
			_, err := w.runCommand(drainCommand(fleet.OperationUndrain, name))
			w.trace("operator", "undrains %s: %v", name, err)
			return
		}
	}
	w.promoted = true
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, n := range w.members() {
		if !slices.Contains(names, n.name) {
			continue
		}
		at := fleet.Addr{Host: n.host, Port: 6379}
		replies, err := w.clients.sendCommands(ctx, at.String(), "CONFIG SET replica-priority 100")
		w.trace("operator", "the last master's data is gone (S19); lets %s be promoted: %v %v", n.name, replies, err)
	}
	w.cover.rule("left behind, promoted by hand (S19)")
}

// withoutMaster matches the status of group main without a master, even if it never served.
var withoutMaster = regexp.MustCompile("^group main is (down|starting|verifying): ")

// ineligibleReplicas returns the nodes whose replicas status lists as ineligible for promotion, provided it
// also reports that main's last master cannot supply their missing writes.
func ineligibleReplicas(says string) (nodes []string, found bool) {
	head, tail, kept := strings.Cut(says, " had not caught up, so promotion would lose the missing writes; to promote ")
	lost := strings.Contains(head, "its data is missing") || strings.Contains(head, "its data is now missing") || strings.Contains(head, "has only snapshots") ||
		strings.Contains(head, "its files lack the writes since")
	if !kept || !lost || !withoutMaster.MatchString(head) || !strings.Contains(tail, "redis-cli CONFIG SET replica-priority 100") {
		return nil, false
	}
	list := head[strings.LastIndex(head, "(")+1:]
	return strings.FieldsFunc(strings.ReplaceAll(list, " and ", ","), func(r rune) bool { return r == ',' || r == ' ' }), true
}
