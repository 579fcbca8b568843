package apply

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/kept"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// holdFiles links the files of a starting replica, unless at is nil. They replace an earlier set of the same term, and one of
// another term is kept. Errors are ignored, because a full disk must not prevent the start.
func (a *Applier) holdFiles(ctx context.Context, dir string, at *newest.Position) error {
	if at == nil {
		return nil
	}
	return a.Effects.Do(ctx, LabelHold, func(context.Context) error {
		var was newest.Position
		if note, held := kept.Pending(dir); held && json.Unmarshal(note, &was) == nil && was.ReplID != at.ReplID && at.ReplID != "" {
			_, _ = kept.KeepAsPrecaution(dir, time.Now())
		}
		note, _ := json.Marshal(at)
		_ = kept.Discard(dir)
		_ = kept.Hold(dir, note)
		return nil
	})
}

// CONFIG REWRITE in Redis 6.2 splits a line of over 1024 bytes, and the server then cannot start. longLinesSince is the oldest
// version that is known to keep such a line, and shortValue the length of a value that is safe before it.
const (
	longLinesSince = "7.0.15"
	shortValue     = 1000
)

// storeAnswer replaces the answer in a server's configuration, unless an operator uses its directive.
func storeAnswer(f *redisconf.File, answer string, longLines bool) {
	for _, args := range f.Get(newest.StoredIn) {
		if _, own := newest.ParseStored(strings.Join(args, " ")); !own {
			return
		}
	}
	f.Remove(newest.StoredIn)
	if !longLines {
		answer = newest.ShortenStored(answer, shortValue)
	}
	if answer != "" && len(f.Get("syslog-enabled")) == 0 {
		f.Set(newest.StoredIn, answer)
	}
}
