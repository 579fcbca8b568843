package fleet

import (
	"strings"
	"time"
)

// Mark is one moment of a failover as one machine saw it, by that machine's clock. Events carry marks, and
// `redfleet replay` lays them on one time line.
type Mark struct {
	At time.Time `json:"at"`
	// Word is a sentinel's own, which begins with + or -, or one of those below.
	Word string `json:"word"`
	// Of is the server that it is about, by its node, or as n1:6380 in a cluster; of a vote the sentinel that got it.
	// Role is what a sentinel takes that for: master, replica or sentinel. To is a second one.
	Of    string `json:"of,omitempty"`
	Role  string `json:"role,omitempty"`
	To    string `json:"to,omitempty"`
	Shard int    `json:"shard,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"`
	// Offset is a place in the replication stream.
	Offset int64    `json:"offset,omitempty"`
	Count  int      `json:"count,omitempty"`
	Errors int      `json:"errors,omitempty"`
	For    Duration `json:"for,omitempty"`
	Text   string   `json:"text,omitempty"`
}

// The words of redfleet's own marks.
const (
	// MarkServes: a master was seen to take writes, and had not before. MarkLastSeen is the last look that
	// found it so, with its Offset.
	MarkServes   = "serves"
	MarkLastSeen = "last-seen"
	// MarkEnded: a master's process has ended, as Text says. MarkEnding: it was told to, and takes no writes.
	// MarkSilent: it does not answer its agent. MarkRefuses: it answers, and refuses writes.
	MarkEnded   = "ended"
	MarkEnding  = "ending"
	MarkSilent  = "silent"
	MarkRefuses = "refuses"
	// MarkLastAnswer is a master's last answer to a sentinel, MarkUnanswered the first PING without one.
	MarkLastAnswer = "last-answer"
	MarkUnanswered = "unanswered"
	// MarkLastStream: after this moment the replica To still got something from its master.
	MarkLastStream = "last-stream"
	// MarkLinkLost and MarkFollows are of the link of the replica Of to the master To.
	MarkLinkLost = "link-lost"
	MarkFollows  = "follows"
	// MarkPromoted: a replica was seen as a master, with its master's stream up to Offset. It takes writes once
	// Count replicas follow.
	MarkPromoted = "promoted"
	// MarkDemoted: a master was seen as a replica of To.
	MarkDemoted = "demoted"
	// MarkAsked: an agent asked To for a failover: a sentinel, or in a cluster a replica.
	MarkAsked = "asked"
	// MarkPlanned: a verb asked for one, as Text says; a cluster held writes For so long at most. MarkHeld: the verb
	// held them For so long, and Text says why some may be lost all the same.
	MarkPlanned = "planned"
	MarkHeld    = "held"
	// MarkSuspected, MarkFailed and MarkCleared are a cluster's flags on a master: fail?, fail, and neither any more.
	MarkSuspected = "suspected"
	MarkFailed    = "failed"
	MarkCleared   = "cleared"
	// MarkWaited: in a proxy Count commands waited, the longest For so long, and there were so many Errors.
	MarkWaited = "waited"
	// MarkDropped stands for Count marks that were too many.
	MarkDropped = "dropped"
)

// BySentinel tells that the word is a sentinel's own.
func (m Mark) BySentinel() bool {
	return strings.HasPrefix(m.Word, "+") || strings.HasPrefix(m.Word, "-")
}

// Chatter tells that the event is there for its marks alone. Such events are bounded apart from the others.
func (e Event) Chatter() bool { return e.Kind == EventSentinel || e.Kind == EventTrace }
