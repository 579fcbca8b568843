// Package progress turns observations of a server's load, sync or save into what its agent reports.
package progress

import (
	"math"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// ShownAfter is how long work must last to be reported, so that small servers cause no additional reports.
	ShownAfter = 2 * time.Second
	// Interval is the time between two reports of one stage.
	Interval = 5 * time.Second
	// stalledAfter allows for a silent server that frees its old data, loads a large key or syncs a file.
	stalledAfter = time.Minute
	// forgetAfter is how long a server must be healthy before new work no longer counts as another attempt.
	forgetAfter = time.Minute
)

// Sample is one observation of a server.
type Sample struct {
	// Stage is empty if no work is visible. The server is then Healthy, Silent, or down or disconnected. A server that
	// saves in the background is Healthy too.
	Stage           fleet.WorkStage
	Healthy, Silent bool
	// Done and Total give the completed share if Total is positive. Bytes is the completed amount, if known.
	Done, Total, Bytes int64
}

func (s Sample) position() int64 {
	if s.Stage == fleet.WorkSyncWait {
		return s.Done
	}
	return s.Bytes
}

// Tracker follows one server across its restarts. The zero value is ready to use.
type Tracker struct {
	// Shown and AdvancedAt are the values for the report.
	Shown      *fleet.Progress
	AdvancedAt time.Time

	// last is the latest sample of the current attempt. first is its first with a share, taken at firstAt.
	first, last Sample
	// earlier is how far the earlier attempts at each stage came.
	earlier map[fleet.WorkStage]int64

	firstAt, busySince, unhealthyAt, movedAt, furtherAt, shownAt time.Time
}

// Observe adds a sample.
func (t *Tracker) Observe(now time.Time, s Sample) {
	if !s.Healthy {
		t.unhealthyAt = now
	}
	if s.Silent && t.Moving(now) {
		return
	}
	if t.earlier == nil || now.Sub(t.unhealthyAt) >= forgetAfter && len(t.earlier) > 0 {
		t.earlier = map[fleet.WorkStage]int64{}
	}
	if t.last.Stage == "" {
		t.busySince = now
	} else if s.Stage != t.last.Stage || s.position() < t.last.position() {
		t.earlier[t.last.Stage] = max(t.earlier[t.last.Stage], t.last.position())
		t.first, t.last = Sample{}, Sample{}
	}
	if s.position() > t.last.position() {
		t.movedAt = now
		// Without a margin, a sync that always fails would advance as long as the data grows.
		if earlier := t.earlier[s.Stage]; s.position() > earlier+earlier/10 {
			t.furtherAt = now
		}
	}
	if s.Total > 0 && s.Total != t.first.Total {
		t.first, t.firstAt = s, now
	}
	t.last = s
	switch {
	case s.Stage == "" || now.Sub(t.busySince) < ShownAfter:
		t.Shown = nil
	case t.Shown == nil || t.Shown.Stage != s.Stage || now.Sub(t.shownAt) >= Interval:
		t.Shown, t.AdvancedAt, t.shownAt = t.describe(now), t.furtherAt.UTC().Truncate(time.Second), now
	}
}

// Forget discards the earlier attempts.
func (t *Tracker) Forget() { t.earlier = nil }

// Moving reports whether the current attempt has made progress recently.
func (t *Tracker) Moving(now time.Time) bool {
	return t.last.position() > 0 && now.Sub(t.movedAt) < stalledAfter
}

func (t *Tracker) describe(now time.Time) *fleet.Progress {
	s := t.last
	p := &fleet.Progress{Stage: s.Stage, Bytes: s.Bytes}
	if s.Total <= 0 {
		return p
	}
	p.Percent = new(int(min(100*s.Done/s.Total, 99)))
	if gained := s.Done - t.first.Done; gained > 0 && (s.Healthy || t.Moving(now)) {
		p.LeftS = int(math.Ceil(now.Sub(t.firstAt).Seconds() * float64(max(s.Total-s.Done, 0)) / float64(gained)))
	}
	return p
}
