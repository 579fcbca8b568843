package recorder

import (
	"context"
	"errors"
	"strconv"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/drill/history"
)

// readMaster repeatedly reads from the master named by Sentinel or the slot map.
func (r *Recorder) readMaster(ctx context.Context) {
	client := r.newMasterClient()
	defer client.close()
	every(ctx, r.o.ReadPause, func() {
		r.route(ctx, client)
		reads := r.readAll(context.WithoutCancel(ctx), client.Client)
		for i := range reads {
			reads[i].Node, reads[i].Master = client.server(), true
			if reads[i].Class != history.OK {
				client.failed(ctx)
			}
		}
		r.addReads(reads)
	})
}

// readServer repeatedly reads from one server, whatever its role.
func (r *Recorder) readServer(ctx context.Context, node string) {
	client := r.direct(r.o.Servers[node], 0)
	defer func() { _ = client.Close() }()
	every(ctx, r.o.ReadPause, func() {
		reads := r.readAll(context.WithoutCancel(ctx), client)
		for i := range reads {
			reads[i].Node = node
		}
		r.addReads(reads)
	})
}

func (r *Recorder) addReads(reads []history.Read) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.group.Reads = append(r.group.Reads, reads...)
}

// readAll reads the last number of each writer.
func (r *Recorder) readAll(ctx context.Context, client *goredis.Client) []history.Read {
	start := r.now()
	replies := make([]*goredis.StringCmd, len(r.writers))
	_, whole := client.Pipelined(ctx, func(p goredis.Pipeliner) error {
		for i, w := range r.writers {
			replies[i] = p.LIndex(ctx, r.list(w.Name), -1)
		}
		return nil
	})
	end := r.now()
	reads := make([]history.Read, len(r.writers))
	for i, w := range r.writers {
		reads[i] = history.Read{Writer: w.Name, Start: start, End: end, Seq: -1}
		if errors.Is(replies[i].Err(), goredis.Nil) {
			continue // an empty list
		}
		reads[i].Class = outcome(replies[i].Err(), replies[i].Val() != "", whole)
		if reads[i].Class != history.OK {
			continue
		}
		var err error
		if reads[i].Seq, err = strconv.Atoi(replies[i].Val()); err != nil {
			reads[i].Class = history.Other
		}
	}
	return reads
}
