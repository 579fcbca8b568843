package fleet

import (
	"fmt"
	"slices"
	"time"
)

// Wait explains why a group or shard without a master does not continue from the newest copy that is available.
type Wait struct {
	// For names the node that may have newer data, or several joined by "or".
	For    string         `json:"for"`
	Copies []CopyPosition `json:"copies"`
	// Unconfirmed is set if no node of the group or shard knows of newer data, but too few have answered to rule it out.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Intact is set if the reporting copy has a known position, and has neither skipped a write nor been rolled back.
	Intact bool `json:"intact,omitempty"`
	// Waited is how long a shard has had no master while the same nodes were absent, rounded down. The agent measures it, so
	// it depends on neither the clocks nor the leading coordinator.
	Waited Duration `json:"waited,omitempty"`
}

// CopyPosition is how far the copy on one node has come.
type CopyPosition struct {
	Node string `json:"node"`
	// Absent is set if the node has not answered. The position is then the last one that another node saw.
	Absent bool `json:"absent,omitempty"`
	// Term is EPOCH.COUNT, or empty if the position is unknown. Offset is the replication offset at the last write.
	Term   string `json:"term,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	// WrittenAt is the time of that write in Unix seconds.
	WrittenAt int64 `json:"written_at,omitempty"`
	// Empty is set if the node has answered, and its copy has no keys.
	Empty bool `json:"empty,omitempty"`
}

// Discards describes the writes that are lost if the group continues from the copy on node.
func (w *Wait) Discards(node string) string {
	var own CopyPosition
	if i := slices.IndexFunc(w.Copies, func(c CopyPosition) bool { return c.Node == node }); i >= 0 {
		own = w.Copies[i]
	}
	if own.Empty {
		return fmt.Sprintf("every key that %s has, because the copy on %s is empty", w.For, node)
	}
	what, amount := "any writes that only "+w.For+" has", " (the amount is unknown)"
	for _, c := range w.Copies {
		if c.Node == w.For && c.Term != "" && c.Term == own.Term && c.Offset > own.Offset {
			what = fmt.Sprintf("at least %d bytes of writes that only %s has", c.Offset-own.Offset, w.For)
			amount = ""
		}
	}
	if own.WrittenAt > 0 {
		what += ", made after " + time.Unix(own.WrittenAt, 0).UTC().Format("2006-01-02 15:04:05 UTC")
	}
	return what + amount
}
