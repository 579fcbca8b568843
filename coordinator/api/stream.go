package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/snapshot"
)

// streamKeepalive is the keepalive interval of a stream.
const streamKeepalive = 2 * time.Second

// streamSnapshots sends a full snapshot followed by deltas.
func (s *Server) streamSnapshots(w http.ResponseWriter, r *http.Request, c caller) *Problem {
	return s.stream(w, r, c, func(now, before *encodedSnapshot) error {
		head := now.fleet
		head.Now = time.Now()
		// The large part is shared by all streams, and not copied.
		if _, err := w.Write(slices.Concat([]byte("event: picture\ndata: {\"fleet\":"), mustJSON(head))); err != nil {
			return err
		}
		if err := writeUnflushed(w, now.since(before)); err != nil {
			return err
		}
		return write(w, []byte("\n\n"))
	})
}

// streamEvents sends the stored events after Last-Event-ID, and then each new event.
func (s *Server) streamEvents(w http.ResponseWriter, r *http.Request, c caller) *Problem {
	after := r.Header.Get("Last-Event-ID")
	return s.stream(w, r, c, func(now, before *encodedSnapshot) error {
		text, events := []byte(":\n\n"), now.parts["events"]
		for _, id := range slices.Sorted(maps.Keys(events)) {
			if before == nil && id > after || before != nil && before.parts["events"][id] == nil {
				text = fmt.Appendf(text, "event: event\nid: %s\ndata: %s\n\n", printable(id), events[id])
			}
		}
		return write(w, text)
	})
}

// printable escapes id, since a manually written key may contain a newline.
func printable(id string) string {
	quoted := mustJSON(id)
	return string(quoted[1 : len(quoted)-1])
}

// stream calls send with each snapshot that the caller may see. A slow client skips to the newest
// snapshot.
func (s *Server) stream(w http.ResponseWriter, r *http.Request, c caller, send func(now, before *encodedSnapshot) error) *Problem {
	leave, full := s.streams.enter(r.Context(), "streams")
	if full != nil {
		return full
	}
	defer leave()
	w.Header().Set("Content-Type", typeEvents)
	w.Header().Set("X-Accel-Buffering", "no")
	var snap *snapshot.Snapshot
	var before *encodedSnapshot
	for asked := time.Now(); ; {
		if snap = s.next(r.Context(), snap); r.Context().Err() != nil {
			return nil
		}
		// Skip reauthorization during a Consul outage: the snapshot does not change.
		if time.Since(asked) >= reauthorizeInterval && snap.Away == "" {
			now, problem := s.caller(r)
			if problem != nil {
				_ = write(w, slices.Concat([]byte("event: error\ndata: "), mustJSON(problem), []byte("\n\n")))
				return nil
			}
			if now.Fleet != c.Fleet || !maps.Equal(now.Groups, c.Groups) {
				before = nil
			}
			c, asked = now, time.Now()
		}
		now := s.snapshots.get(snap, scope(c.Holder))
		extendWriteDeadline(w)
		if send(now, before) != nil {
			return nil
		}
		before = now
	}
}

// next returns the next snapshot, or last if none arrives within streamKeepalive.
func (s *Server) next(ctx context.Context, last *snapshot.Snapshot) *snapshot.Snapshot {
	if last != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, streamKeepalive)
		defer cancel()
	}
	if snap, err := s.o.Snapshots.Next(ctx, last); err == nil {
		return snap
	}
	return last
}
