package keycopy

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"
)

// markKey is there while a side is filled. It is a key, so that it has the data's own fate in a failover and a restart.
const markKey = ownPrefix + "unfinished"

// Mark leaves a text that says that the side holds only a part of something; the empty text takes it away. A server whose
// memory is full takes none.
func (s *Side) Mark(ctx context.Context, text string) (err error) {
	if text == "" {
		_, err = s.of(markKey).do(ctx, "DEL", markKey)
	} else if _, err = s.of(markKey).do(ctx, "SET", markKey, text); full(err) {
		return nil
	}
	return err
}

// Marked is the text of Mark.
func (s *Side) Marked(ctx context.Context) (string, error) {
	sh := s.of(markKey)
	if sh == nil {
		return "", nil
	}
	reply, err := sh.do(ctx, "GET", markKey)
	return text(reply), err
}

// Clear removes all keys and functions, and leaves a mark in the same breath. It returns once their memory is free.
func (s *Side) Clear(ctx context.Context, mark string) error {
	err := s.each(ctx, func(ctx context.Context, sh *shard) error {
		commands := []command{{"FLUSHALL", "ASYNC"}, {"FUNCTION", "FLUSH"}}
		if sh == s.of(markKey) && mark != "" {
			commands = append(commands, command{"SET", markKey, mark})
		}
		replies, err := sh.pipeline(ctx, 0, commands...)
		if err != nil {
			return err
		}
		for i, r := range replies {
			if err := r.Err(); err != nil && (i == 0 || !unknown(err) && !full(err)) {
				return sh.fail(ctx, commands[i][0], err)
			}
		}
		for {
			now, err := sh.info(ctx)
			if err != nil || now.number("lazyfree_pending_objects") == 0 {
				sh.evicted.Store(now.number("evicted_keys"))
				return err
			}
			time.Sleep(settleEvery)
		}
	})
	if err != nil {
		return err
	}
	return s.Mark(ctx, mark)
}

// Claim refuses where somebody else is filling the side. The claim is the name of a connection, so it ends with the side,
// and with its process. Claims of the same owner do not count against each other.
func (s *Side) Claim(ctx context.Context, owner string) error {
	sh := s.of(markKey)
	conn := sh.client(0).Conn() // it is closed with its client
	if err := conn.ClientSetName(ctx, ownPrefix+owner).Err(); err != nil {
		return sh.fail(ctx, "CLIENT SETNAME", err)
	}
	clients, err := conn.ClientList(ctx).Result()
	if err != nil {
		return sh.fail(ctx, "CLIENT LIST", err)
	}
	for line := range strings.Lines(clients) {
		of := map[string]string{}
		for field := range strings.FieldsSeq(line) {
			name, value, _ := strings.Cut(field, "=")
			of[name] = value
		}
		if other, claims := strings.CutPrefix(of["name"], ownPrefix); claims && other != owner {
			return fmt.Errorf("%w, from %s, for %s s now", ErrClaimed, of["addr"], of["age"])
		}
	}
	return nil
}

// Changes is about how many writes the masters have taken since the side was opened; a snapshot sets their counters back.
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

// Room is what one master can hold when it is empty, in bytes.
type Room struct {
	Master Server
	Bytes  int64
	// Limited: that is by its maxmemory, and not by its machine's memory.
	Limited bool
}

// Rooms has one for each shard, in their order.
func (s *Side) Rooms() []Room {
	rooms := make([]Room, len(s.shards))
	for i, sh := range s.shards {
		limit := sh.began.number("maxmemory")
		if rooms[i] = (Room{Master: sh.server, Limited: limit > 0}); limit == 0 {
			limit = sh.began.number("total_system_memory")
		}
		rooms[i].Bytes = limit - sh.began.number("used_memory_startup") - sh.began.number("repl_backlog_size")
	}
	return rooms
}

// Shares tells how much of the source's data each shard of the target would get, from 0 to 1. It asks for each key's size.
func Shares(ctx context.Context, from, to *Side) ([]float64, error) {
	if len(to.shards) == 1 {
		return []float64{1}, nil
	}
	var mu sync.Mutex
	bytes, total := map[*shard]int64{}, int64(1)
	err := from.all(ctx, func(b batch) error {
		sizes, err := b.sizes(ctx)
		mu.Lock()
		defer mu.Unlock()
		for i, size := range sizes {
			bytes[to.of(b.names[i])] += size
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

// Held is the number of the side's keys, without redfleet's own.
func (s *Side) Held(ctx context.Context) (int64, error) {
	for { // a probe can go between the two questions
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
