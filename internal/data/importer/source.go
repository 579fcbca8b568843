package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// source is one source master and its pending changes.
type source struct {
	shards.Shard
	server redis.Source
	// tracker is nil if the server does not allow CLIENT TRACKING.
	tracker *redis.Tracker
	access  accessChecker
	// history and swaps are the replication ID and SWAPDB count when tracking began.
	history, swaps string
	version        string

	mu      sync.Mutex
	changed map[string]bool
}

// openSource checks that the master allows what the import needs, and starts tracking its changes if it can.
func openSource(ctx context.Context, servers shards.Servers, sh shards.Shard, how *CutOver) (_ *source, err error) {
	s := &source{
		Shard: sh, server: servers.Network.Source(sh.Master, servers.Password), access: accessChecker{servers, sh.Master},
		changed: map[string]bool{},
	}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	info, err := s.server.Info(ctx, "all")
	if err != nil {
		return nil, s.access.explain(ctx, how, err)
	}
	s.history, s.swaps = info["master_replid"], redis.FieldsOf(info["cmdstat_swapdb"])["calls"]
	s.version = info["redis_version"]
	if s.tracker, err = servers.Network.Track(ctx, sh.Master, servers.Password, s.noteChanged); isTransient(err) {
		return nil, err
	}
	return s, s.access.checkImport(ctx, how, err)
}

func (s *source) close() {
	if s.tracker != nil {
		s.tracker.Close()
	}
	_ = s.server.Close()
}

// sync returns when all changes up to now have been noted.
func (s *source) sync(ctx context.Context) error {
	if s.tracker == nil {
		return nil
	}
	return s.tracker.Sync(ctx)
}

func (s *source) noteChanged(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed[key] = true
}

// takeChanged returns and clears the set of changed keys.
func (s *source) takeChanged() []string {
	s.mu.Lock()
	changed := s.changed
	s.changed = map[string]bool{}
	s.mu.Unlock()
	return slices.Collect(maps.Keys(changed))
}

// checkUnchanged fails after a role change or SWAPDB, which replace keys without invalidations.
func (s *source) checkUnchanged(ctx context.Context) error {
	role, err := s.server.Info(ctx, "replication")
	if err != nil {
		return err
	}
	calls, err := s.server.Info(ctx, "commandstats")
	switch {
	case err != nil:
		return err
	case role["role"] != "master" || role["master_replid"] != s.history:
		return fmt.Errorf("%w: %s may have restarted or lost the master role", errRestart, s.Master)
	case redis.FieldsOf(calls["cmdstat_swapdb"])["calls"] != s.swaps:
		return fmt.Errorf("%w: databases were swapped on %s", errRestart, s.Master)
	}
	return nil
}

// The source is fenced with an unattainable replica count, which blocks writes but not reads.
const (
	wantsReplicas = "min-replicas-to-write"
	replicasLag   = "min-replicas-max-lag"
	tooMany       = "1000000"
)

// checkFence checks that the server can be fenced and returns the settings that fencing would replace.
func (s *source) checkFence(ctx context.Context) (was map[string]string, err error) {
	if scriptsIgnoreFence(s.version) {
		return nil, fmt.Errorf("%w: Redis %s cannot reliably pause and refuse writes, which needs 6.2.7 or later; %s",
			errRefused, s.version, stopWriters)
	}
	if err := s.access.checkCutOver(ctx); isTransient(err) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	}
	if was, err = s.server.ConfigGet(ctx, wantsReplicas, replicasLag); err == nil {
		err = s.server.ConfigSet(ctx, wantsReplicas, was[wantsReplicas])
	}
	if err != nil && !isTransient(err) {
		err = fmt.Errorf("%w: cannot configure the source to refuse writes (%v); %s", errRefused, err, stopWriters) //nolint:errorlint // must match errRefused only
	}
	return was, err
}

// scriptsIgnoreFence reports whether a version precedes Redis 6.2.7, which applies min-replicas-to-write to scripts.
// The last releases of 6.0 do so too, but cannot pause only writes.
func scriptsIgnoreFence(version string) bool {
	var patch int
	if n, _ := fmt.Sscanf(version, "6.2.%d", &patch); n == 1 {
		return patch < 7
	}
	return strings.HasPrefix(version, "6.")
}

// checkNotFenced rejects a source that was already cut over, because its data is outdated.
func (s *source) checkNotFenced(ctx context.Context) error {
	if now, _ := s.server.ConfigGet(ctx, wantsReplicas); now[wantsReplicas] == tooMany { // managed services block CONFIG GET
		return fmt.Errorf("%s was already cut over, so its keys may be outdated; to import them anyway, first run on it: CONFIG SET %s 0", s.Master, wantsReplicas)
	}
	return nil
}

// writeCount returns a string that changes with every write, including deletions and stream acknowledgments. A
// snapshot resets the counter and so could hide a write, which is why it changes the string too.
func (s *source) writeCount(ctx context.Context) (string, error) {
	info, err := s.server.Info(ctx, "persistence")
	return fmt.Sprintln(info["rdb_changes_since_last_save"], info["rdb_last_save_time"], info["rdb_saves"]), err
}

// leftBehind returns warnings about what the server has and an import cannot copy.
func (s *source) leftBehind(ctx context.Context) (warnings []string) {
	switch indexes, err := s.server.SearchIndexes(ctx); {
	case len(indexes) > 0:
		slices.Sort(indexes)
		warnings = append(warnings, "these search indexes are not imported; create them in the group, which needs a search module: "+
			strings.Join(indexes, ", "))
	case err != nil && !isUnknown(err):
		warnings = append(warnings,
			"the source may have search indexes, which are not imported: "+describe(err).Error())
	}
	info, _ := s.server.Info(ctx, "memory")
	if n := info["number_of_libraries"]; n != "" && n != "0" {
		if refusals, err := s.server.Try(ctx, []any{"FUNCTION", "LIST"}); err == nil && isUnknown(refusals[0]) {
			warnings = append(warnings, "the source has disabled FUNCTION, so its function libraries ("+n+
				") are not imported: load them into the group after the cutover")
		}
	}
	return warnings
}
