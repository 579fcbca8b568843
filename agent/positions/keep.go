package positions

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/agent/kept"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// heldNote describes the pending set of package kept. Package apply writes only the position.
type heldNote struct {
	newest.Position
	// Files identifies the AOF's base and the snapshot of a master, which can replace them while they are held.
	Files string `json:"files,omitempty"`
}

func (l *Local) held() (note heldNote, found bool) {
	text, found := kept.Pending(l.dir)
	_ = json.Unmarshal(text, &note) // without a note, the files count as different from the master's
	return note, found
}

// asBeforeStart restores what the AOF showed about a position, until a start from the final snapshot replaced it.
func (l *Local) asBeforeStart(p newest.Position) newest.Position {
	if p.Inexact || !p.Known() {
		return p
	}
	before, _ := l.held()
	if before.Growth != (newest.Growth{}) && !before.Inexact && before.ReplID == p.ReplID && before.Offset == p.Offset {
		p.Growth, p.Stale, p.At = before.Growth, false, before.At
	}
	return p
}

// keepFiles links the data files of a running server that a sync could overwrite at any moment, and releases them when that
// risk has passed. A master is at risk while it could be replaced without knowing it.
func (ro *round) keepFiles(ctx context.Context) {
	if ro.goal.Kind != fleet.KindRedis || ro.unmoved() {
		return
	}
	now := heldNote{Position: ro.last.Position}
	if n := len(ro.record.Samples); ro.last.Master && n > 0 {
		aof := ro.record.Samples[n-1].AOF
		now.Files = fmt.Sprint(aof.Created, aof.Seq, ro.info.LastSave)
	}
	mayBeReplaced := ro.last.Master && (ro.paused || ro.disputed() || len(ro.last.Unlinked) > 0)
	risk := !ro.current || ro.relinks || mayBeReplaced
	note, held := ro.held()
	rewritten := ro.last.Master && note.Files != now.Files
	if held && ro.live && !ro.unnamed && (!risk || rewritten) {
		held = !ro.do(ctx, LabelKeep, func(context.Context) error { return kept.Discard(ro.dir) })
	}
	if !held && ro.live && !ro.unnamed && risk && ro.last.Data {
		text, _ := json.Marshal(now) // cannot fail
		ro.do(ctx, LabelKeep, func(context.Context) error { return kept.Hold(ro.dir, text) })
	}
	removed, err := kept.Prune(ro.dir, time.Now())
	if err != nil {
		ro.Log.WithError(err).Debug("cannot check the kept files")
	}
	for _, path := range removed {
		ro.Log.Infof("deleted the kept files in %s, because of their age, their number or the free space", path)
	}
}

// reportDiscarded keeps the held files and records an event, if the replica had or may have had writes that are not in its
// new master's history. history is nil if it is unknown.
func (ro *round) reportDiscarded(ctx context.Context, history []newest.Span) {
	note, held := ro.held()
	was := note.Position
	if ro.record.RunID == ro.info.RunID { // the record is more recent
		was = ro.record.Last()
	} else if !held {
		return
	}
	loss := newest.Loss{Possible: true}
	if history != nil {
		loss = ro.record.Discarded(was, history)
	}
	if loss == (newest.Loss{}) || loss.Bytes == 0 && !held {
		return
	}
	path, keep := "", kept.Keep
	if loss.Possible {
		keep = kept.KeepAsPrecaution
	}
	ro.do(ctx, LabelKeep, func(context.Context) (err error) {
		path, err = keep(ro.dir, time.Now())
		return err
	})
	e := fleet.Event{Group: ro.goal.Group, Severity: fleet.SeverityCritical,
		Why: "the sync had replaced its files before they could be kept, or it had none"}
	switch server := fmt.Sprintf("%s on %s", ro.goal.ID, ro.node); {
	case loss.Unrelated:
		e.What = "a sync replaced the data of " + server + ", which had a history that its new master does not share"
	case loss.Possible:
		e.Severity = fleet.SeverityWarning
		e.What = "kept the old files of " + server + " as a precaution, because their position could not be compared exactly with the new master's"
	default:
		e.What = fmt.Sprintf("a sync discarded about %d bytes of writes that %s had and its new master lacks", loss.Bytes, server)
		e.Marks = []fleet.TraceEvent{ro.discardedMark(loss.Bytes, newest.Successor(history, was.ReplID), path)}
	}
	if path != "" {
		e.Why = kept.Advice(path)
	}
	ro.Log.Warn(e.What + ": " + e.Why)
	ro.Report(e)
}

// discardedMark returns the mark that adds a loss to the replay of the promotion that began replID.
// path has the kept files, if any.
func (ro *round) discardedMark(bytes int64, replID, path string) fleet.TraceEvent {
	m := fleet.TraceEvent{At: time.Now(), Word: fleet.MarkDiscarded, Of: ro.node, Count: int(bytes), ReplID: replID}
	if ro.goal.Cluster != nil {
		member, shard := ro.goal.Cluster.Own()
		m.Of, m.Shard = member.Name(), shard.Number
	}
	if path != "" {
		m.Text = kept.RestoreCommand(path)
	}
	return m
}
