package redis

import (
	"context"
	"maps"
	"slices"
	"time"
)

// PauseAll pauses all of a replica's clients for d, including its master, and returns the state in which it stays. It also
// sets the directives that the engine knows, which no CONFIG REWRITE can then save. It needs the default user.
func (s *Server) PauseAll(ctx context.Context, d time.Duration, directives map[string]string) (Info, error) {
	tx := s.client.TxPipeline()
	paused := tx.Do(ctx, "CLIENT", "PAUSE", d.Milliseconds(), "ALL")
	for _, name := range slices.Sorted(maps.Keys(directives)) {
		tx.Do(ctx, "CONFIG", "SET", name, directives[name])
	}
	reply := tx.Info(ctx, "all")
	if _, err := tx.Exec(ctx); paused.Err() != nil || reply.Val() == "" {
		return Info{}, s.wrapError("CLIENT PAUSE", err)
	}
	return parseInfoAll(reply.Val()), nil
}
