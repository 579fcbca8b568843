package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/fleet"
)

// The goals of bench compare.
const (
	compareTimeLimit   = 30 * time.Second
	compareMemoryLimit = 100e6
	compareP99Limit    = 2.0
)

// compareBench is a lab with a master and two replicas.
type compareBench struct {
	*lab
	keys, load int
	master     *goredis.Client
	replicas   []*goredis.Client
}

// benchCompare runs compare under writes: without a rate limit to find planted differences, and at the default rate
// to measure what it costs the clients.
func benchCompare(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	keys := flags.Int("keys", 2_000_000, "number of keys; needs 600 MB of memory for each million")
	load := flags.Int("load", 5000, "writes per second")
	window := flags.Duration("window", 10*time.Second, "how long to measure each p99")
	network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *keys < 1000 || *load < compareWriters {
		return fmt.Errorf("--keys must be at least 1000, and --load at least %d", compareWriters)
	}
	return withMachine(ctx, *binary, func(m *machine) (err error) {
		m.net = *network
		b := &compareBench{keys: *keys, load: *load}
		b.lab, _, err = m.labUp(ctx, failoverNodes, m.consul.addr)
		defer func() { err = errors.Join(err, b.down()) }()
		if err != nil {
			return err
		}
		if err := b.fill(ctx); err != nil {
			return err
		}
		planted, err := b.plant(ctx)
		if err != nil {
			return err
		}
		return errors.Join(b.findDifferences(ctx, planted), b.measureLatency(ctx, *window))
	})
}

// fillScript writes the keys k:ARGV[1] to k:ARGV[2]. Of 20 keys, 14 are strings of 100 bytes, 2 are hashes, and there
// is one list, set and sorted set each. Every 1,000th is a stream with a group, and every tenth expires.
const fillScript = `
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
	local key, n, v = "k:" .. i, i % 20, redis.sha1hex(i)
	if i % 1000 == 19 then
		redis.call("XADD", key, "1-1", "f", v)
		redis.call("XGROUP", "CREATE", key, "readers", 0)
	elseif n == 14 or n == 15 then redis.call("HSET", key, "a", v, "b", i, "c", "x")
	elseif n == 16 then redis.call("RPUSH", key, v, i, "x")
	elseif n == 17 then redis.call("SADD", key, v, i, "x")
	elseif n == 18 then redis.call("ZADD", key, 0.1, v, i, "x")
	else redis.call("SET", key, v .. redis.sha1hex(v) .. v:sub(21):reverse()) end
	if i % 10 == 1 then redis.call("EXPIRE", key, 86400) end
end
return 0`

// fill connects to the servers and writes the keys.
func (b *compareBench) fill(ctx context.Context) error {
	password, err := b.password(ctx)
	if err != nil {
		return err
	}
	g := dialGroup(b.nodes, password, b.m.host)
	defer g.close()
	master, err := g.awaitHealthy(ctx)
	if err != nil {
		return err
	}
	for node := 1; node <= b.nodes; node++ {
		c := goredis.NewClient(&goredis.Options{Addr: fleet.Addr{Host: b.m.host(node), Port: fleet.DefaultPort}.String(),
			Password: password, Protocol: 2, PoolSize: compareWriters + 1, ReadTimeout: time.Minute})
		context.AfterFunc(ctx, func() { _ = c.Close() })
		if node == master {
			b.master = c
		} else {
			b.replicas = append(b.replicas, c)
		}
	}
	progress("writing %d keys", b.keys)
	const step = 10_000
	for first := 0; first < b.keys && err == nil; first += step {
		if err = b.master.Eval(ctx, fillScript, nil, first, min(first+step, b.keys)-1).Err(); err == nil {
			err = b.master.Wait(ctx, len(b.replicas), 0).Err()
		}
	}
	for _, c := range append(b.replicas, b.master) { // otherwise the first rewrite would compete for the cores
		err = errors.Join(err, awaitInfo(ctx, c, "aof_rewrite_in_progress:0"))
	}
	return err
}

// plantedKey is a key on one replica.
type plantedKey struct{ addr, name string }

// plant makes each replica differ in ten keys, which the writers leave alone.
func (b *compareBench) plant(ctx context.Context) (planted []plantedKey, _ error) {
	changes := []struct {
		number  int
		command string
	}{
		{0, "DEL #"}, {2, "APPEND # x"}, {1, "PERSIST #"}, {11, "EXPIRE # 80000"}, {14, "HSET # c y"}, {16, "RPOP #"},
		{17, "SREM # x"}, {18, "ZINCRBY # 1 x"}, {19, "XGROUP SETID # readers 1-1"}, {-1, "SET # extra"},
	}
	for _, c := range b.replicas {
		pipe := c.Pipeline()
		pipe.ConfigSet(ctx, "replica-read-only", "no")
		for _, change := range changes {
			name := fmt.Sprint("k:", change.number)
			var args []any
			for word := range strings.FieldsSeq(strings.Replace(change.command, "#", name, 1)) {
				args = append(args, word)
			}
			planted = append(planted, plantedKey{c.Options().Addr, name})
			pipe.Do(ctx, args...)
		}
		pipe.ConfigSet(ctx, "replica-read-only", "yes")
		if _, err := pipe.Exec(ctx); err != nil {
			return nil, err
		}
	}
	return planted, nil
}

const compareWriters = 10

// whileWriting runs do under the load, and returns the writes' sorted latencies. The writes replace and delete keys,
// set short expiries, and keep a few keys hot.
func (b *compareBench) whileWriting(ctx context.Context, do func() error) (loadResult, error) {
	writing, stop := context.WithCancel(ctx)
	began, pause := time.Now(), time.Second*compareWriters/time.Duration(b.load)
	waits := make([][]time.Duration, compareWriters)
	var writers errgroup.Group
	for w := range compareWriters {
		writers.Go(func() error {
			for n := 0; writing.Err() == nil; n++ {
				time.Sleep(time.Until(began.Add(time.Duration(n)*pause + time.Duration(w)*pause/compareWriters)))
				first := 20 * (1 + rand.IntN(b.keys/20-1))
				key := func(offset int) string { return fmt.Sprint("k:", first+offset) }
				args := [][]any{{"SET", key(0), n}, {"HINCRBY", key(14), "b", 1}, {"SET", key(2), n}, {"INCR", "counter"},
					{"SET", fmt.Sprint("brief:", first), n, "PX", 1 + n%2000}, {"SET", fmt.Sprint("lock:", w), 1},
					{"SADD", key(17), n}, {"DEL", fmt.Sprint("lock:", w)}}[n%8]
				sent := time.Now()
				if err := b.master.Do(ctx, args...).Err(); err != nil {
					return err
				}
				waits[w] = append(waits[w], time.Since(sent))
			}
			return nil
		})
	}
	err := do()
	stop()
	err = errors.Join(err, writers.Wait())
	return loadResult{time.Since(began), slices.Sorted(slices.Values(slices.Concat(waits...)))}, err
}

// comparison has the fields of the command's JSON that the benchmark reads.
type comparison struct {
	Keys, Differences int64
	NotCompared       int64 `json:"not_compared"`
	Replicas          []struct {
		Addr                  fleet.Addr
		Problem               string
		Missing, Extra, Other int
		Keys                  []struct{ Key struct{ Name string } }
	}
}

func (b *compareBench) findDifferences(ctx context.Context, planted []plantedKey) error {
	progress("comparing without a rate limit")
	var result comparison
	var peak int64
	writes, err := b.whileWriting(ctx, func() (err error) {
		ended := make(chan error, 1)
		go func() {
			out, err := b.run(ctx, "compare", masterName, "--rate", "0", "-o", "json")
			if json.Unmarshal([]byte(out), &result) == nil && err != nil && strings.Contains(err.Error(), "exit status 3") {
				ended <- nil
			} else {
				ended <- errors.Join(errors.New("expected exit code 3 and a JSON document"), err)
			}
		}()
		peak, err = b.m.peakMemory("compare", ended)
		return err
	})
	if err != nil {
		return err
	}
	var found int64
	for _, r := range result.Replicas {
		for _, k := range r.Keys[:min(len(r.Keys), r.Missing+r.Extra+r.Other)] {
			if slices.Contains(planted, plantedKey{r.Addr.String(), k.Key.Name}) {
				found++
			}
		}
		if r.Problem != "" {
			return fmt.Errorf("%s: %s", r.Addr, r.Problem)
		}
	}
	fmt.Printf("compare keys=%d seconds=%.1f found=%d false=%d not_compared=%d rss_mb=%.0f writes_per_s=%.0f\n",
		result.Keys, writes.took.Seconds(), found, result.Differences-found, result.NotCompared, mb(peak),
		float64(len(writes.waits))/writes.took.Seconds())
	if found != int64(len(planted)) || result.Differences != found || writes.took > compareTimeLimit || peak > compareMemoryLimit {
		return fmt.Errorf("expected the %d planted differences and no other, in at most %s and %.0f MB",
			len(planted), compareTimeLimit, mb(compareMemoryLimit))
	}
	return nil
}

// measureLatency alternates between windows with and without a comparison at the default rate.
func (b *compareBench) measureLatency(ctx context.Context, window time.Duration) error {
	var p99 [2][]time.Duration
	for round := range 6 {
		comparing := round % 2
		progress("measuring the p99 %s a comparison", []string{"without", "with"}[comparing])
		writes, err := b.whileWriting(ctx, func() error {
			limited, cancel := context.WithTimeout(ctx, window)
			defer cancel()
			for comparing == 1 && limited.Err() == nil {
				if _, err := b.run(limited, "compare", masterName); limited.Err() == nil && !strings.Contains(fmt.Sprint(err), "exit status 3") {
					return errors.Join(errors.New("expected exit code 3"), err)
				}
			}
			<-limited.Done()
			return ctx.Err()
		})
		if err != nil {
			return err
		}
		p99[comparing] = append(p99[comparing], writes.quantile(0.99))
	}
	without, with := median(p99[0]).Seconds()*1000, median(p99[1]).Seconds()*1000
	fmt.Printf("compare rate=default p99_ms=%.2f without_p99_ms=%.2f ratio=%.2f\n", with, without, with/without)
	if with > compareP99Limit*without {
		return fmt.Errorf("expected the p99 to rise by a factor of at most %.0f", compareP99Limit)
	}
	return nil
}
