package recorder

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// ReadBack records which sequence numbers each server has. Call it when the group is healthy, because a
// previously acknowledged write that any server lacks counts as lost. ReadBack records nothing and
// fails if a server is unreachable or a replica does not catch up before ctx is done.
func (r *Recorder) ReadBack(ctx context.Context) error {
	now := r.now()
	if err := r.barrier(ctx); err != nil {
		return err
	}
	direct, err := r.keptOf(ctx, r.writers, now)
	if err != nil {
		return err
	}
	proxied, err := r.keptOf(ctx, r.proxiedWriters(), now)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.group.Kept = append(r.group.Kept, direct...)
	if r.group.Proxied != nil {
		r.group.Proxied.Kept = append(r.group.Proxied.Kept, proxied...)
	}
	return nil
}

func (r *Recorder) keptOf(ctx context.Context, writers []history.Writer, now time.Duration) (all []history.Kept, err error) {
	for _, node := range slices.Sorted(maps.Keys(r.servers)) {
		for _, w := range writers {
			kept, err := r.kept(ctx, node, w.Name)
			if err != nil {
				return nil, fmt.Errorf("reading from %s the writes of %s: %w", node, w.Name, err)
			}
			kept.Time = now
			all = append(all, kept)
		}
	}
	return all, nil
}

func (r *Recorder) kept(ctx context.Context, node, writer string) (history.Kept, error) {
	values, err := r.servers[node].LRange(ctx, r.list(writer), 0, -1).Result()
	if err != nil {
		return history.Kept{}, err
	}
	numbers := make([]int, len(values))
	for i, v := range values {
		if numbers[i], err = strconv.Atoi(v); err != nil {
			return history.Kept{}, err
		}
	}
	k := history.Kept{Node: node, Writer: writer}
	k.Spans, k.Twice = history.SpansOf(numbers)
	return k, nil
}

// barrier writes to the master and waits until WAIT confirms the write on every replica.
func (r *Recorder) barrier(ctx context.Context) error {
	master, err := r.master(ctx)
	if err != nil {
		return err
	}
	want := len(r.servers) - 1
	for {
		var wait *goredis.Cmd
		_, err := r.servers[master].Pipelined(ctx, func(p goredis.Pipeliner) error {
			p.Set(ctx, r.probeKey(), 1, probeTTL)
			wait = p.Do(ctx, "WAIT", want, r.o.Limit.Milliseconds()/2)
			return nil
		})
		if err != nil {
			return fmt.Errorf("writing to %s: %w", master, err)
		}
		have, err := wait.Int()
		if err != nil || have >= want {
			return err
		}
		if ctxtime.Sleep(ctx, r.o.ProbePause) != nil {
			return fmt.Errorf("%d of %d replicas are in sync with %s: %w", have, want, master, ctx.Err())
		}
	}
}

// master returns the master's node. It fails unless all servers respond and exactly one is master.
func (r *Recorder) master(ctx context.Context) (string, error) {
	masters, silent := r.masters(ctx)
	switch {
	case silent != nil:
		return "", silent
	case len(masters) != 1:
		return "", fmt.Errorf("%d servers claim to be master: %v", len(masters), masters)
	}
	return masters[0], nil
}

// masters returns the nodes that claim to be master, and the errors of unresponsive nodes.
func (r *Recorder) masters(ctx context.Context) (masters []string, silent error) {
	for _, node := range slices.Sorted(maps.Keys(r.servers)) {
		role := r.servers[node].Do(ctx, "ROLE")
		switch {
		case role.Err() != nil:
			silent = errors.Join(silent, fmt.Errorf("querying the role of %s: %w", node, role.Err()))
		case roleOf(role) == history.RoleMaster:
			masters = append(masters, node)
		}
	}
	return masters, silent
}

// Clean deletes the recorder's keys from every master and calls Close. Unresponsive servers are
// skipped: they can only rejoin as replicas, which drops the keys. Call it after Stop.
func (r *Recorder) Clean(ctx context.Context) error {
	masters, silent := r.masters(ctx)
	var err error
	if len(masters) == 0 {
		err = errors.Join(errors.New("no server claims to be master"), silent)
	}
	keys := []string{r.probeKey()}
	for _, w := range slices.Concat(r.writers, r.proxiedWriters()) {
		keys = append(keys, r.list(w.Name))
	}
	for _, master := range masters {
		err = errors.Join(err, r.servers[master].Del(ctx, keys...).Err())
	}
	return errors.Join(err, r.Close())
}

// Close closes the connections used by ReadBack without deleting keys. Call it after Stop.
func (r *Recorder) Close() (err error) {
	for _, client := range r.servers {
		err = errors.Join(err, client.Close())
	}
	return err
}
