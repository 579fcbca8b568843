// Package newest orders the copies of a group's data, and decides which may become the master (promise newest-wins).
// In a cluster, each shard is a group. It performs no I/O.
//
// Redis cannot rank stopped copies, because a server that loads its AOF has a new replication ID and no offset. Each
// agent therefore keeps a [PositionRecord] of its copy and a [Memory] of the others, and gives both to its peers as
// an [Answer]. [Decide] is the only rule that uses them.
package newest

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Term orders the replication IDs of a group, at any durability level; it is not the term of an in-sync set's master.
// The zero value means that an ID has no term yet.
type Term struct {
	// Epoch is the master's config epoch in Sentinel or the cluster, so two masters cannot share a term.
	Epoch uint64 `json:"epoch,omitempty"`
	// Count increases with each replication ID, so it orders the restarts of one master.
	Count uint64 `json:"count"`
}

// Compare returns -1, 0 or 1 if t is before, equal to or after other.
func (t Term) Compare(other Term) int {
	return cmp.Or(cmp.Compare(t.Epoch, other.Epoch), cmp.Compare(t.Count, other.Count))
}

// String formats the term as EPOCH.COUNT.
func (t Term) String() string { return fmt.Sprintf("%d.%d", t.Epoch, t.Count) }

func maxTerm(a, b Term) Term { return slices.MaxFunc([]Term{a, b}, Term.Compare) }

// Unbounded is the offset of a master whose position was never recorded. It has at least what its replicas have.
const Unbounded = math.MaxInt64

// Position is how far a copy has come in the group's history.
type Position struct {
	Term   Term   `json:"term,omitzero"`
	ReplID string `json:"replid,omitempty"`
	// Offset is the replication offset up to which the copy has every write, and Written the offset at its last write.
	// They differ because pings advance the offset, which must not make one of two equal copies the later one.
	Offset  int64 `json:"offset,omitempty"`
	Written int64 `json:"written,omitempty"`
	// At is the time of the last write in Unix seconds. It depends on the node's clock.
	At int64 `json:"at,omitempty"`
	// Stale is set if the copy's files grew long after its last sample. Pub/sub messages and barriers advance the offset but
	// not the AOF, so the copy can be later than this position by any amount.
	Stale bool `json:"stale,omitempty"`
	// Inexact is set if the position is a lower bound at all, because no sample or snapshot has the end of the AOF.
	Inexact bool `json:"inexact,omitempty"`
	// Growth is set if the AOF has grown since a sample, also if a final snapshot makes the position exact.
	Growth Growth `json:"growth,omitzero"`
}

// Known reports whether the position has a term.
func (p Position) Known() bool { return p.Term != Term{} }

// After reports whether p has a write that other lacks, or belongs to a later term.
func (p Position) After(other Position) bool {
	if p.ReplID != "" && p.ReplID == other.ReplID {
		return p.Written > other.Offset
	}
	return p.Term.Compare(other.Term) > 0
}

// Span is one term in the history of a copy.
type Span struct {
	Term   Term   `json:"term"`
	ReplID string `json:"replid"`
	// End is the offset at which the history left this term. It is 0 for the current term.
	End int64 `json:"end,omitempty"`
	// Estimate is zero if End is exact.
	Estimate Estimate `json:"estimate,omitzero"`
	// Abandoned is set if a shard left this term although most of its copies were absent, so that they were never compared.
	Abandoned bool `json:"abandoned,omitempty"`
	// Alone is when the term began, in Unix seconds, if its master had no replica. Its snapshots then name no ID.
	Alone int64 `json:"alone,omitempty"`
}
