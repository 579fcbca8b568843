package relay

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// noReplicas is the error with which the servers of a group reject writes after its cutover.
const noReplicas = "NOREPLICAS Not enough good replicas to write."

// CuttingOver reports whether a relay holds the commands that a group rejects because of c.
func CuttingOver(c fleet.Cutover) bool { return c.MoveProxies && c.Phase.Closes() }

func (r *Relay) applyCutover(c fleet.Cutover) {
	if r.cuttingOver && !CuttingOver(c) { // the agents learn of the reopening when the proxy does
		r.reopenedBy = r.now.Add(r.Limits.Wait)
	}
	r.cuttingOver = CuttingOver(c)
}

// closedByCutover reports whether an error means that the command should wait for the end of a cutover. A script gets
// it at its first write, and appends its position, or in Redis 6.2 prepends it.
func (r *Relay) closedByCutover(text string) bool {
	if !r.cuttingOver && !r.now.Before(r.reopenedBy) {
		return false
	}
	return strings.HasPrefix(text, noReplicas) ||
		strings.HasPrefix(text, "ERR Error running script") && strings.Contains(text, ": -"+noReplicas)
}

// HoldPipelines sets whether a client of the write port may send commands only if it has begun a pipeline.
func (r *Relay) HoldPipelines(hold bool) { r.post(func() { r.holdsPipelines = hold }) }

// AwaitPipelines waits until every pipeline that has begun is sent completely, for at most Limits.Wait or until ctx is
// done. Libraries repeat a whole pipeline after a disconnect, so a part that was already sent would run twice.
func (r *Relay) AwaitPipelines(ctx context.Context) {
	wait := r.Limits.Wait
	ended := r.await(wait, func() bool {
		held := r.route.Gate != Open || slices.Equal(r.route.HeldSlots, fleet.AllSlots())
		return ctx.Err() != nil || held || !slices.ContainsFunc(r.allSessions(), (*session).sendsPipeline)
	})
	if !ended {
		r.Log.Warnf("a client's pipeline did not end within %s; if the client repeats it, some commands run twice", wait)
	}
}

// bulkBytes is the size of a client's unanswered commands from which it is assumed to have more, even if its input ends
// between two commands. A client that multiplexes its connection stays below that, but may never have all its replies.
const bulkBytes = 4 << 10

// sendsPipeline reports whether the client is in the middle of a pipeline that may write, and that can still end.
func (s *session) sendsPipeline() bool {
	if s.Reads || !s.inPipeline() || s.queue.head != nil && s.queue.head.refusal == cutOver {
		return false
	}
	return s.queue.unsent != nil || !s.in.empty() || s.queue.bytes >= bulkBytes
}

// inPipeline reports whether a server has received some of the commands that the client is waiting for.
func (s *session) inPipeline() bool {
	return (s.queue.partlyAnswered || s.queue.inFlight > 0) && (s.queue.head == nil || !s.blocked())
}

// Disconnect closes every client between two commands, and stops the relay. Commands that were sent get their replies,
// for which it waits up to limit. The others never run, so clients can safely repeat them on a new connection. A client
// that is still reading the replies to a pipeline gets up to Limits.Wait more, because it would repeat all of it.
func (r *Relay) Disconnect(limit time.Duration) {
	r.post(func() { r.handover.frozen, r.handover.disconnecting = true, true })
	r.await(limit, func() bool {
		cancelling := false
		for _, l := range r.links.all() {
			cancelling = l.owner != nil && l.cancelBlocked() || cancelling
		}
		r.done = !cancelling && !slices.ContainsFunc(r.allSessions(), (*session).isOwedReply)
		return r.done
	})
	r.await(r.Limits.Wait, func() bool {
		return !slices.ContainsFunc(r.allSessions(), func(s *session) bool {
			return s.out.size > 0 && !s.Reads && !s.Monitors && len(s.subs.links) == 0
		})
	})
	r.call(func() { r.done = true })
}

// isOwedReply reports whether the client has yet to receive the reply to a command that was sent and does not block.
func (s *session) isOwedReply() bool {
	return s.out.size > 0 || s.dirty || s.queue.inFlight > 0 && !s.blocked()
}
