package fleet

import (
	"strings"
	"time"
)

// TraceEvent is one step of a failover, timed by the clock of the node that observed it. Events carry
// marks, and `redfleet replay` merges them into a timeline.
type TraceEvent struct {
	At time.Time `json:"at"`
	// Word is the event name. Sentinel's names begin with `+` or `-`.
	//
	// The others are the Mark constants.
	Word string `json:"word"`
	// Of is the server concerned: its node, or a name such as `n1:6380` in a cluster. In a vote it is the chosen
	// sentinel. Role is Sentinel's type for it: master, replica or sentinel. To is a second instance.
	Of    string `json:"of,omitempty"`
	Role  string `json:"role,omitempty"`
	To    string `json:"to,omitempty"`
	Shard int    `json:"shard,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"`
	// Offset is a replication offset.
	Offset int64    `json:"offset,omitempty"`
	Count  int      `json:"count,omitempty"`
	Errors int      `json:"errors,omitempty"`
	For    Duration `json:"for,omitempty"`
	Text   string   `json:"text,omitempty"`
	// ReplID identifies the promotion that a switchover caused or that lost writes, by the new master's replication ID.
	ReplID string `json:"replid,omitempty"`
}

// The Word values of redfleet's own marks.
const (
	// MarkServes and MarkLastSeen are the first and last polls that found a master writable. The
	// latter has its Offset.
	MarkServes   = "serves"
	MarkLastSeen = "last-seen"
	// These mark a master that exited, with the cause in Text (MarkEnded), is shutting down
	// (MarkEnding), does not respond to its agent (MarkSilent) or rejects writes (MarkRefuses).
	MarkEnded   = "ended"
	MarkEnding  = "ending"
	MarkSilent  = "silent"
	MarkRefuses = "refuses"
	// MarkLastAnswer is a master's last answer to a sentinel, MarkUnanswered the first PING without one.
	MarkLastAnswer = "last-answer"
	MarkUnanswered = "unanswered"
	// MarkLastStream is a time after which replica To still received data from its master.
	MarkLastStream = "last-stream"
	// MarkLinkLost and MarkFollows track the link from replica Of to master To.
	MarkLinkLost = "link-lost"
	MarkFollows  = "follows"
	// MarkPromoted records that a replica became master at Offset. It accepts writes once Count
	// replicas are connected.
	MarkPromoted = "promoted"
	// MarkDemoted records that a master became a replica of To.
	MarkDemoted = "demoted"
	// MarkAsked records an agent's failover request to To, a sentinel or a cluster replica.
	MarkAsked = "asked"
	// MarkPlanned records a switchover requested by the command in Text; a cluster paused writes
	// for at most For. MarkHeld records a write pause of length For; Text explains any risk of lost
	// writes.
	MarkPlanned = "planned"
	MarkHeld    = "held"
	// MarkAbandoned records that a switchover ended without promoting a replica.
	MarkAbandoned = "abandoned"
	// MarkSuspected, MarkFailed and MarkCleared record a cluster master's flags: fail?, fail, and
	// neither.
	MarkSuspected = "suspected"
	MarkFailed    = "failed"
	MarkCleared   = "cleared"
	// MarkWaited records that Count commands waited in a proxy, for up to For, with Errors
	// failures.
	MarkWaited = "waited"
	// MarkDiscarded records that a sync discarded about Count bytes of writes, which Of had and the master with ReplID
	// lacked. Text is the command that restores them, if their files were kept.
	MarkDiscarded = "discarded"
	// MarkDropped replaces Count marks that exceeded the limit.
	MarkDropped = "dropped"
)

// BySentinel reports whether e is a Sentinel event.
func (e TraceEvent) BySentinel() bool {
	return strings.HasPrefix(e.Word, "+") || strings.HasPrefix(e.Word, "-")
}

// IsTraceOnly reports whether e exists only to carry marks. Such events have a separate retention
// limit.
func (e Event) IsTraceOnly() bool { return e.Kind == EventSentinel || e.Kind == EventTrace }
