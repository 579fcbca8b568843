//go:build long

package newest

import (
	"context"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// shardTags has a hash tag for each third of the slots.
const shardTags = "bca"

// recorder collects the history of one sequence.
type recorder struct {
	began  time.Time
	lastID atomic.Int64

	mu      sync.Mutex
	entries history
}

func (r *recorder) now() time.Duration { return time.Since(r.began) }

func (r *recorder) record(e entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.at = r.now()
	r.entries = append(r.entries, e)
}

func (r *recorder) history() history {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.entries)
}

// since returns the end of the history.
func (r *recorder) since(at time.Duration) history {
	h := r.history()
	i, _ := slices.BinarySearchFunc(h, at, func(e entry, at time.Duration) int { return int(e.at - at) })
	return h[i:]
}

func newClient(addr, password string) *goredis.Client {
	return goredis.NewClient(&goredis.Options{
		Addr: addr, Password: password, Protocol: 2, DisableIdentity: true, MaxRetries: -1, DialerRetries: 1,
		DialTimeout: time.Second, ReadTimeout: 2 * time.Second, DialerRetryTimeout: time.Millisecond,
		PoolSize: 1 << 12, // after this many failed dials, the client would try only once a second
	})
}

// watch polls a server until ctx ends, and writes to it whenever it claims to be a master.
func (r *recorder) watch(ctx context.Context, s server, client *goredis.Client, shards int) {
	shard := 0
	for ; ctx.Err() == nil; time.Sleep(pollInterval) {
		polled, err := poll(ctx, client, r.now())
		if err != nil {
			if goredis.HasErrorPrefix(err, "LOADING") || goredis.HasErrorPrefix(err, "EXECABORT") { // KEYS is refused only then
				r.record(entry{server: s, loading: true})
			}
			continue
		}
		r.record(entry{server: s, sample: polled})
		for i := 0; polled.master && i < shards; i++ {
			id := int(r.lastID.Add(1))
			err := client.Set(ctx, fmt.Sprintf("write:{%c}:%d", shardTags[shard], id), id, 0).Err()
			if err == nil {
				r.record(entry{server: s, write: &write{id, shard}})
			}
			if !goredis.HasErrorPrefix(err, "MOVED") {
				break
			}
			shard = (shard + 1) % shards
		}
	}
}

// poll uses KEYS because it also works on a replica and in a cluster that is down.
func poll(ctx context.Context, client *goredis.Client, now time.Duration) (*sample, error) {
	pipe := client.TxPipeline()
	keys, reply := pipe.Keys(ctx, "write:*"), pipe.Info(ctx)
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, err
	}
	info := func(field string) string {
		_, rest, _ := strings.Cut(reply.Val(), "\n"+field+":")
		value, _, _ := strings.Cut(rest, "\r")
		return value
	}
	return &sample{
		asked: now, run: info("run_id"), master: info("role") == "master", linked: info("master_link_status") == "up",
		writes:    writesIn(keys.Val()),
		appending: info("aof_enabled") == "1" && info("aof_rewrite_in_progress") == "0" && info("aof_rewrite_scheduled") == "0",
		syncing:   info("aof_pending_bio_fsync") != "0",
		lastSave:  info("rdb_last_save_time"), saving: info("rdb_bgsave_in_progress") != "0",
	}, nil
}

func writesIn(keys []string) *big.Int {
	writes := new(big.Int)
	for _, key := range keys {
		id, _ := strconv.Atoi(key[strings.LastIndexByte(key, ':')+1:])
		writes.SetBit(writes, id, 1)
	}
	return writes
}
