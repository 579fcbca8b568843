package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redfleet/redfleet/internal/keycopy"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/shards"
)

// source is one master of the source, with what has changed there.
type source struct {
	shards.Shard
	server  redis.Source
	tracker *redis.Tracker
	// history is its replication id, and swaps its count of SWAPDB, when the tracking began.
	history, swaps string
	version        string
	streams        map[keycopy.Key]bool

	mu      sync.Mutex
	changed map[string]bool
}

func track(ctx context.Context, servers shards.Servers, sh shards.Shard) (*source, error) {
	s := &source{Shard: sh, server: servers.Network.Source(sh.Master, servers.Password), streams: map[keycopy.Key]bool{}, changed: map[string]bool{}}
	info, err := s.server.Info(ctx, "all")
	if err == nil {
		s.history, s.swaps = info["master_replid"], redis.FieldsOf(info["cmdstat_swapdb"])["calls"]
		s.version = info["redis_version"]
		s.tracker, err = servers.Network.Track(ctx, sh.Master, servers.Password, s.note)
	}
	if err != nil {
		_ = s.server.Close()
		if !passes(err) {
			err = fmt.Errorf("%w; an import needs CLIENT TRACKING, of Redis 6.0 and later: else stop the writers, and import an RDB file", err)
		}
		return nil, err
	}
	return s, nil
}

func (s *source) close() {
	s.tracker.Close()
	_ = s.server.Close()
}

func (s *source) note(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed[key] = true
}

// take gives the names that have changed since it was last called.
func (s *source) take() []string {
	s.mu.Lock()
	changed := s.changed
	s.changed = map[string]bool{}
	s.mu.Unlock()
	return slices.Collect(maps.Keys(changed))
}

// noteStreams looks which of some keys are streams, or of all keys.
func (s *source) noteStreams(ctx context.Context, db int, names ...string) error {
	for _, name := range names {
		delete(s.streams, keycopy.Key{DB: db, Name: name})
	}
	streams, err := s.server.Streams(ctx, db, names...)
	for _, name := range streams {
		s.streams[keycopy.Key{DB: db, Name: name}] = true
	}
	return err
}

// unchanged looks for what replaces keys without naming them.
func (s *source) unchanged(ctx context.Context) error {
	role, err := s.server.Info(ctx, "replication")
	if err != nil {
		return err
	}
	calls, err := s.server.Info(ctx, "commandstats")
	switch {
	case err != nil:
		return err
	case role["role"] != "master" || role["master_replid"] != s.history:
		return fmt.Errorf("%w: %s may not have been master all the time", errAnew, s.Master)
	case redis.FieldsOf(calls["cmdstat_swapdb"])["calls"] != s.swaps:
		return fmt.Errorf("%w: databases were swapped on %s", errAnew, s.Master)
	}
	return nil
}

// A server that wants more replicas than there can be refuses every write, and serves reads.
const (
	wantsReplicas = "min-replicas-to-write"
	replicasLag   = "min-replicas-max-lag"
	tooMany       = "1000000"
)

// fence reads what a fence would replace, and proves that it can be set.
func (s *source) fence(ctx context.Context) (was map[string]string, err error) {
	if strings.HasPrefix(s.version, "6.") {
		return nil, fmt.Errorf("%w: Redis %s lets scripts write also where it refuses writes; %s", errRefused, s.version, stopWriters)
	}
	if was, err = s.server.ConfigGet(ctx, wantsReplicas, replicasLag); err == nil {
		err = s.server.ConfigSet(ctx, wantsReplicas, was[wantsReplicas])
	}
	if err != nil && !passes(err) {
		err = fmt.Errorf("%w: the source cannot be made to refuse writes (%v); %s", errRefused, err, stopWriters) //nolint:errorlint // its class is another
	}
	return was, err
}

// open refuses a source that was cut over: its keys are older than those of the group that took over.
func (s *source) open(ctx context.Context) error {
	if now, _ := s.server.ConfigGet(ctx, wantsReplicas); now[wantsReplicas] == tooMany { // a cloud's does not tell
		return fmt.Errorf("%s was cut over already, so its keys may be old; to import them all the same, first send it: CONFIG SET %s 0", s.Master, wantsReplicas)
	}
	return nil
}

// writes is another text after each write, also one that only removes a key or acknowledges a job, and after a snapshot.
func (s *source) writes(ctx context.Context) (string, error) {
	info, err := s.server.Info(ctx, "persistence")
	return info["rdb_changes_since_last_save"], err
}
