package insync

import "time"

// NoticeTime is how long a proxy may rely on having found no note on the master. Once a note is that old, every proxy
// holds the replies to new commands, even one that is cut off from Consul.
const NoticeTime = 3 * time.Second

// HoldsReplies reports whether the note, found on the master with this run ID, tells proxies to hold its replies. A
// server publishes its term before it is promoted. A master with any other note has no first term yet, or was promoted
// by Sentinel after its agent missed the end of the level.
func (n Note) HoldsReplies(runID string) bool {
	return runID != "" && n.RunID == runID && n.Record.MasterRunID == runID
}

// Notice tracks how long a group's first master has told proxies to hold its replies. Later masters need no such wait,
// because a proxy reads the note before it uses a new master.
type Notice struct{ since time.Time }

// Pending records a poll of the agent's own server, and reports whether a proxy may have yet to read its note.
func (n *Notice) Pending(self Server, now time.Time) bool {
	if self.Note.Record.Term != 1 || !self.Note.HoldsReplies(self.RunID) {
		n.since = time.Time{}
		return self.Master && self.Note.Record.Term == 0
	}
	if n.since.IsZero() {
		n.since = now
	}
	return now.Sub(n.since) < NoticeTime
}
