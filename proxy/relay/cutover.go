package relay

import (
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
// it at its first write, and appends its position.
func (r *Relay) closedByCutover(text string) bool {
	return (r.cuttingOver || r.now.Before(r.reopenedBy)) && strings.HasPrefix(text, noReplicas)
}

// PipelineTimeout is the usual limit for FinishPipelines. A client that multiplexes its connection may never pause.
const PipelineTimeout = 50 * time.Millisecond

// FinishPipelines waits until every pipeline that has begun is sent completely, and holds new ones until resume is
// called. Libraries repeat a whole pipeline after a disconnect, so a part that was already sent would run twice.
func (r *Relay) FinishPipelines(limit time.Duration) (resume func()) {
	r.post(func() { r.holdsPipelines = true })
	r.await(limit, func() bool {
		return !slices.ContainsFunc(r.allSessions(), func(s *session) bool {
			return s.inPipeline() && (s.queue.unsent != nil || !s.in.empty())
		})
	})
	return func() { r.post(func() { r.holdsPipelines = false }) }
}

// inPipeline reports whether a server has received some of the commands that the client is waiting for.
func (s *session) inPipeline() bool {
	return (s.queue.partlyAnswered || s.queue.inFlight > 0) && (s.queue.head == nil || !s.blocked())
}

// Disconnect closes every client between two commands, and stops the relay. Commands that were sent get their replies,
// for which it waits up to limit. The others never run, so clients can safely repeat them on a new connection.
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
	r.call(func() { r.done = true })
}

// isOwedReply reports whether the client has yet to receive the reply to a command that was sent and does not block.
func (s *session) isOwedReply() bool {
	return s.out.size > 0 || s.dirty || s.queue.inFlight > 0 && !s.blocked()
}
