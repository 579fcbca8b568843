package positions

import (
	"slices"

	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// answerForPeers returns the answer to publish. It includes the history of a master and, in a cluster, that of a replica
// that has synced, because a peer that was promoted just after a full sync can learn it from no other node.
func (ro *round) answerForPeers() newest.Answer {
	a := ro.last
	if !a.Master && (ro.goal.Cluster == nil || !ro.live && !ro.unnamed) {
		a.History = nil
	}
	return a
}

// continuedHistory returns the history that a shard's new master continues, if it synced in full and was promoted before
// its agent recorded the sync. The history ends with the server's second replication ID. It is nil if no peer has it.
func (ro *round) continuedHistory(c newest.Case, servers []fence.ServerView) []newest.Span {
	id := ro.info.ReplID2
	if ro.goal.Cluster == nil || ro.live || ro.info.SecondOffset <= 0 {
		return nil
	}
	for _, a := range c.Answers {
		if i := slices.IndexFunc(a.History, func(s newest.Span) bool { return s.ReplID == id }); i >= 0 {
			return slices.Clone(a.History[:i+1])
		}
	}
	// A master without a backlog changes its ID when its first replica syncs, and keeps no trace of the previous one. If
	// it is demoted before its agent's next poll, only the servers have the new ID, which continues that master's last term.
	for _, a := range c.Answers {
		hasID := func(s fence.ServerView) bool { return s.Node == a.Node && (s.ReplID == id || s.ReplID2 == id) }
		n, wasMaster := len(a.History), a.Running && (a.Master || !a.Known())
		if wasMaster && n > 0 && a.History[n-1].Alone != 0 && slices.ContainsFunc(servers, hasID) {
			record := newest.PositionRecord{History: a.History}
			end := newest.Position{ReplID: a.History[n-1].ReplID, Offset: ro.info.SecondOffset - 1} // offsets continue
			record.Begin(newest.Span{ReplID: id}, end, a.Node, c)
			return record.History
		}
	}
	return nil
}
