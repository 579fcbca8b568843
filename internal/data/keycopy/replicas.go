package keycopy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	syncPollInterval = 10 * time.Millisecond
	// stallTimeout is how long a replica may make no progress outside a full sync.
	stallTimeout = 30 * time.Second
)

// promotedError means that a replica has become a master. It wraps ErrChanged.
type promotedError struct{ replica Server }

func (e promotedError) Error() string {
	return fmt.Sprintf("%v: the replica %s has become a master", ErrChanged, e.replica)
}

func (promotedError) Unwrap() error { return ErrChanged }

// AwaitReplicas waits until every replica reaches its master's current offset. It returns ErrChanged if a
// master changed or a replica was promoted since Open, because a failover can lose acknowledged
// writes. It also fails if a master has evicted keys.
func (s *Side) AwaitReplicas(ctx context.Context) error {
	return s.each(ctx, func(ctx context.Context, sh *shard) error {
		now, err := sh.checkUnchanged(ctx)
		if err != nil {
			return err
		}
		for _, r := range sh.replicas {
			if err := sh.await(ctx, r, now.number("master_repl_offset")); err != nil {
				return err
			}
		}
		_, err = sh.checkUnchanged(ctx)
		return err
	})
}

// Servers counts the masters, and the replicas that AwaitReplicas waits for.
func (s *Side) Servers() (masters, replicas int) {
	for _, sh := range s.shards {
		replicas += len(sh.replicas)
	}
	return len(s.shards), replicas
}

// checkUnchanged fails if the master has changed or evicted keys. The replication ID also reveals a
// restart, or a failover and failback.
func (sh *shard) checkUnchanged(ctx context.Context) (info, error) {
	now, err := sh.info(ctx)
	if err != nil {
		return nil, err
	}
	if now["role"] != "master" && !sh.standby || now["master_replid"] != sh.began["master_replid"] {
		return nil, fmt.Errorf("%w: %s restarted or lost the master role", ErrChanged, sh.server)
	}
	// Evictions before the copy started cannot affect copied keys.
	if evicted := now.number("evicted_keys") - sh.evicted.Load(); evicted > 0 && sh.pace.bytes.Load() > 0 {
		return nil, fmt.Errorf("%s has evicted %s during the copy: its maxmemory of %s is too small for the data",
			sh.server, text.Count(int(evicted), "key"), now["maxmemory_human"])
	}
	return now, nil
}

// unwritten reports whether the server is known to have the same keys as at Open. A snapshot resets the count of writes,
// and expiry and eviction are not included in it.
func (sh *shard) unwritten(ctx context.Context) bool {
	now, err := sh.info(ctx)
	changed := func(field string) bool { return now[field] == "" || now[field] != sh.began[field] }
	counters := []string{"run_id", "rdb_changes_since_last_save", "rdb_last_save_time", "rdb_saves", "expired_keys", "evicted_keys"}
	return err == nil && !slices.ContainsFunc(counters, changed) && maps.Equal(now.count().Databases, sh.began.count().Databases)
}

func (sh *shard) await(ctx context.Context, replica *link, offset int64) error {
	reached, since := int64(-1), time.Now()
	for {
		now, err := replica.info(ctx)
		if err != nil {
			return err
		}
		if now["role"] == "master" {
			return promotedError{replica.server}
		}
		at := now.number("slave_repl_offset")
		if now["master_link_status"] == "up" && now["master_replid"] == sh.began["master_replid"] && at >= offset {
			return nil
		}
		if at != reached || now["master_sync_in_progress"] == "1" {
			reached, since = at, time.Now()
		}
		if time.Since(since) > stallTimeout {
			return fmt.Errorf("%w: the replica %s has made no progress replicating from %s for %s; repair or stop it",
				ErrChanged, replica.server, sh.server, stallTimeout)
		}
		if _, err := sh.checkUnchanged(ctx); err != nil {
			return err
		}
		if ctxtime.Sleep(ctx, syncPollInterval) != nil {
			return context.Cause(ctx)
		}
	}
}

// isOOM reports whether err is a maxmemory (OOM) rejection.
func isOOM(err error) bool {
	return err != nil && strings.Contains(err.Error(), "OOM command not allowed")
}
