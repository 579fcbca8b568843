package redis

import (
	"context"
	"strings"
)

// RewriteAOF starts a background AOF rewrite, unless one is running.
func (s *Server) RewriteAOF(ctx context.Context) error {
	_, err := s.do(ctx, "BGREWRITEAOF")
	if err != nil && strings.Contains(err.Error(), "already in progress") {
		return nil
	}
	return err
}

// OnlineReplicas counts the replicas in state online.
func (in *Info) OnlineReplicas() int {
	n := 0
	for _, r := range in.Replicas {
		if r.State == "online" {
			n++
		}
	}
	return n
}
