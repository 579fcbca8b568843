package redis

import (
	"context"
	"time"
)

// PauseWrites pauses all writes for d; reads continue. It can extend a pause but not shorten it.
// The offset in a later INFO covers all acknowledged writes.
//
// PUBLISH is paused too and blocks its connection, so a sentinel gets no replies after its hello. A
// pause as long as down-after thus marks the master down (hazard S13).
func (s *Server) PauseWrites(ctx context.Context, d time.Duration) error {
	_, err := s.do(ctx, "CLIENT", "PAUSE", d.Milliseconds(), "WRITE")
	return err
}

// Unpause ends any pause, and the paused commands run.
func (s *Server) Unpause(ctx context.Context) error {
	_, err := s.do(ctx, "CLIENT", "UNPAUSE")
	return err
}

// EndClients kills normal and Pub/Sub connections, as Sentinel does on demotion, so clients look up
// the master again. Only replicas and the calling connection remain.
func (s *Server) EndClients(ctx context.Context) error {
	if _, err := s.do(ctx, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"); err != nil {
		return err
	}
	_, err := s.do(ctx, "CLIENT", "KILL", "TYPE", "pubsub", "SKIPME", "yes")
	return err
}
