package redis

import (
	"context"
	"time"
)

const (
	// FrozenReplicas is a min-replicas-to-write that no master can satisfy.
	FrozenReplicas = "1000000"
	// FrozenLag is the default min-replicas-max-lag. FrozenReplicas applies only if that is above 0.
	FrozenLag = "10"
	frozenFor = 10 * 365 * 24 * time.Hour
)

// Freeze makes a server in cluster mode refuse writes and elections until it restarts. A master also
// stops expiring keys and pinging its replicas, so that its offset is final. A replica is not paused,
// because that would stop its replication.
func (s *Server) Freeze(ctx context.Context, master bool) error {
	commands := [][]any{command("CONFIG", "SET", "min-replicas-to-write", FrozenReplicas,
		"min-replicas-max-lag", FrozenLag, "cluster-replica-no-failover", "yes",
		"repl-ping-replica-period", int64(frozenFor.Seconds()))}
	if master {
		commands = append(commands, command("CLIENT", "PAUSE", frozenFor.Milliseconds(), "WRITE"))
	}
	replies, err := s.pipeline(ctx, commands...)
	for i, r := range replies {
		if err == nil {
			err = s.wrapError(text(commands[i][0]), r.Err())
		}
	}
	if err != nil || !master {
		return err
	}
	return s.EndClients(ctx)
}
