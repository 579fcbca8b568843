package keycopy

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/redis"
)

// markKey exists while a side is being filled. As a key, it stays consistent with the data across
// failovers and restarts.
const markKey = ownPrefix + "unfinished"

// Mark labels the side's data as incomplete, or removes the mark if text is empty. A server at
// maxmemory is silently left unmarked.
func (s *Side) Mark(ctx context.Context, text string) (err error) {
	if text == "" {
		_, err = s.shardOf(markKey).do(ctx, "DEL", markKey)
	} else if _, err = s.shardOf(markKey).do(ctx, "SET", markKey, text); isOOM(err) {
		return nil
	}
	return err
}

// Marked returns the text set by Mark, or "".
func (s *Side) Marked(ctx context.Context) (string, error) {
	sh := s.shardOf(markKey)
	if sh == nil {
		return "", nil
	}
	reply, err := sh.do(ctx, "GET", markKey)
	return replyText(reply), err
}

// Clear deletes all keys and functions and sets mark in the same pipeline. It waits until the
// memory is freed.
func (s *Side) Clear(ctx context.Context, mark string) error {
	err := s.each(ctx, func(ctx context.Context, sh *shard) error {
		commands := []command{{"FLUSHALL", "ASYNC"}, {redis.OwnFlushMarker}, {"FUNCTION", "FLUSH", "SYNC"}} // hazard E12
		if sh == s.shardOf(markKey) && mark != "" {
			commands = append(commands, command{"SET", markKey, mark})
		}
		replies, err := sh.pipeline(ctx, 0, commands...)
		if err != nil {
			return err
		}
		for i, r := range replies {
			err := r.Err()
			if err == nil || commands[i][0] == redis.OwnFlushMarker {
				continue
			}
			if tolerated := i > 0 && (isUnknownCommand(err) || isOOM(err)); !tolerated {
				return sh.wrapError(ctx, commands[i][0], err)
			}
		}
		for {
			now, err := sh.info(ctx)
			if err != nil || now.number("lazyfree_pending_objects") == 0 {
				sh.evicted.Store(now.number("evicted_keys"))
				return err
			}
			time.Sleep(syncPollInterval)
		}
	})
	if err != nil {
		return err
	}
	return s.Mark(ctx, mark)
}

// Claim reserves the side for owner, or returns ErrClaimed if a different owner holds it. The claim
// is a connection name, so it is released on Close or process exit.
func (s *Side) Claim(ctx context.Context, owner string) error {
	sh := s.shardOf(markKey)
	conn := sh.client(0).Conn() // it is closed with its client
	if err := conn.ClientSetName(ctx, ownPrefix+owner).Err(); err != nil {
		return sh.wrapError(ctx, "CLIENT SETNAME", err)
	}
	clients, err := conn.ClientList(ctx).Result()
	if err != nil {
		return sh.wrapError(ctx, "CLIENT LIST", err)
	}
	for line := range strings.Lines(clients) {
		of := map[string]string{}
		for field := range strings.FieldsSeq(line) {
			name, value, _ := strings.Cut(field, "=")
			of[name] = value
		}
		if other, claims := strings.CutPrefix(of["name"], ownPrefix); claims && other != owner {
			return fmt.Errorf("%w (from %s, started %s s ago)", ErrClaimed, of["addr"], of["age"])
		}
	}
	return nil
}

// Changes estimates the number of writes since Open. A snapshot resets the underlying counters.
func (s *Side) Changes(ctx context.Context) (n int64, _ error) {
	for _, sh := range s.shards {
		now, err := sh.info(ctx)
		if err != nil {
			return 0, err
		}
		changes := now.number("rdb_changes_since_last_save") - sh.began.number("rdb_changes_since_last_save")
		if changes == 1 && now.count().Keys == 0 { // the agent has deleted the probe key of a new group
			continue
		}
		n += max(0, changes)
	}
	return n, nil
}

// Capacity is the capacity of an empty master.
type Capacity struct {
	Master Server
	Bytes  int64
	// Limited is true if the limit is maxmemory rather than system memory.
	Limited bool
}

// Capacities returns the capacity of each shard, in order.
func (s *Side) Capacities() []Capacity {
	rooms := make([]Capacity, len(s.shards))
	for i, sh := range s.shards {
		limit := sh.began.number("maxmemory")
		rooms[i] = (Capacity{Master: sh.server, Limited: limit > 0})
		if limit == 0 {
			limit = sh.began.number("total_system_memory")
		}
		rooms[i].Bytes = limit - sh.began.number("used_memory_startup") - sh.began.number("repl_backlog_size")
	}
	return rooms
}

// Shares returns the fraction of the source's data that each target shard would receive. It queries
// every key's size.
func Shares(ctx context.Context, from, to *Side) ([]float64, error) {
	if len(to.shards) == 1 {
		return []float64{1}, nil
	}
	var mu sync.Mutex
	bytes, total := map[*shard]int64{}, int64(1)
	err := from.walkAll(ctx, func(b batch) error {
		sizes, err := b.sizes(ctx)
		mu.Lock()
		defer mu.Unlock()
		for i, size := range sizes {
			bytes[to.shardOf(b.names[i])] += size
			total += size
		}
		return err
	})
	shares := make([]float64, len(to.shards))
	for i, sh := range to.shards {
		shares[i] = float64(bytes[sh]) / float64(total)
	}
	return shares, err
}

// UserKeys returns the number of keys, excluding internal ones.
func (s *Side) UserKeys(ctx context.Context) (int64, error) {
	for { // a probe key may be deleted between the queries
		own, err := s.Own(ctx)
		if err != nil {
			return 0, err
		}
		c, err := s.Count(ctx)
		if err != nil || own == 0 {
			return c.Keys, err
		}
		if still, err := s.Own(ctx); err != nil || still == own {
			return c.Keys - own, err
		}
	}
}
