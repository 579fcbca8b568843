package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// WorkStage is work of a server that takes longer the more data it has.
type WorkStage string

// The stages, in the order of a restart with a full sync.
const (
	WorkSaving      WorkStage = "saving"
	WorkLoading     WorkStage = "loading"
	WorkSyncWait    WorkStage = "sync-waiting"
	WorkSyncReceive WorkStage = "sync-receiving"
	WorkSyncLoad    WorkStage = "sync-loading"
	WorkAOF         WorkStage = "writing-aof"
)

// WorkMoveSlots is the stage of an operation that migrates slots.
const WorkMoveSlots WorkStage = "moving-slots"

// Progress is how far the current stage has come.
type Progress struct {
	// Stage is `saving`, `loading`, `sync-waiting`, `sync-receiving`, `sync-loading` or `writing-aof` for a server, and
	// `moving-slots` for an operation.
	Stage WorkStage `json:"stage"`
	// Percent is the completed share, if known. Bytes is the completed amount, if known. LeftS is the estimated
	// number of seconds left in this stage.
	Percent *int  `json:"percent,omitempty"`
	Bytes   int64 `json:"bytes,omitempty"`
	LeftS   int   `json:"left_s,omitempty"`
}

// String returns a phrase such as "loading its data: 40%, about 1m30s left in this stage".
func (p Progress) String() string {
	text := cmp.Or(map[WorkStage]string{
		WorkSaving: "saving its data", WorkLoading: "loading its data", WorkAOF: "writing its append-only file",
		WorkSyncWait: "waiting for a full sync", WorkSyncReceive: "receiving a full sync",
		WorkSyncLoad: "loading a full sync",
	}[p.Stage], string(p.Stage))
	if p.Percent != nil {
		text += fmt.Sprintf(": %d%%", *p.Percent)
	} else if p.Bytes > 0 {
		text += fmt.Sprintf(": %.1f MiB so far", float64(p.Bytes)/(1<<20))
	}
	if p.LeftS > 0 {
		text += fmt.Sprintf(", about %s left in this stage", Duration(time.Duration(p.LeftS)*time.Second))
	}
	return text
}

// ServerProgress is the Progress of one server of a group.
type ServerProgress struct {
	Node string `json:"node"`
	Addr Addr   `json:"addr"`
	Progress
	// Text describes the progress.
	Text string `json:"text"`
}

// IsLoading reports whether the server is loading its files or a full sync. It can be silent meanwhile. r may be nil.
func (r *InstanceReport) IsLoading() bool {
	if r == nil {
		return false
	}
	loadAdvances := r.Progress != nil && (r.Progress.Stage == WorkLoading || r.Progress.Stage == WorkSyncLoad)
	return loadAdvances || r.Redis != nil && r.Redis.Loading
}

// LastAdvance returns the latest InstanceReport.AdvancedAt in the groups, or in the fleet if none is named. Default
// deadlines count from then. It ignores a node whose clock is too far ahead.
func (st State) LastAdvance(groups ...string) (last time.Time) {
	for _, rec := range st.Reports {
		for _, i := range rec.Report.Instances {
			selected := len(groups) == 0 || slices.Contains(groups, i.Group)
			if selected && i.AdvancedAt.After(last) && i.AdvancedAt.Sub(st.Now) <= ClockAhead {
				last = i.AdvancedAt
			}
		}
	}
	return last
}

// AdvancedWithin reports whether the groups' LastAdvance is more recent than d.
func (st State) AdvancedWithin(d time.Duration, groups ...string) bool {
	return st.Now.Sub(st.LastAdvance(groups...)) < d
}
