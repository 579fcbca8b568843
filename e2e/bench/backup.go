package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

const (
	// backupValue is the value size in bytes. Values are random hex, which compresses to half.
	backupValue   = 1000
	backupClients = 8
	// backupRest is how long the clients are timed alone, before and after each backup.
	backupRest = 15 * time.Second
)

// backupBench backs up a three-node group holding gb gigabytes, while clients alternate GET and SET
// at each rate in loads (commands per second).
type backupBench struct {
	gb     float64
	rounds int
	loads  []int
	// Unless shared is set, the replicas and the backup are pinned to theirs.
	shared bool
	theirs unix.CPUSet

	lab      *lab
	password string
	shard    shards.Shard
	master   *goredis.Client
}

func benchBackup(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	var b backupBench
	flags.Float64Var(&b.gb, "gb", 2, "total size of the values in GB; needs four times as much memory")
	flags.IntVar(&b.rounds, "rounds", 1, "rounds of redfleet and of redis-cli, for each load")
	load := flags.Int("load", 0, "total commands per second (default 2000, then 10000)")
	flags.BoolVar(&b.shared, "shared", false, "let master and clients share their cores with the replicas and the backup")
	network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if b.loads = []int{2000, 10_000}; *load != 0 {
		b.loads = []int{*load}
	}
	if b.keys() < 1 || b.rounds < 1 || *load < 0 {
		return errors.New("--gb, --rounds and --load must be greater than 0")
	}
	return withMachine(ctx, *binary, func(m *machine) (err error) {
		m.net = *network
		b.lab, _, err = m.labUp(ctx, 3, m.consul.addr)
		defer func() { err = errors.Join(err, b.lab.down()) }()
		if err == nil {
			err = b.connect(ctx)
		}
		if err != nil {
			return err
		}
		defer b.master.Close()
		if err := b.fill(ctx); err != nil {
			return err
		}
		if err := b.splitCores(ctx); err != nil {
			return err
		}
		for _, load := range b.loads {
			if err := b.measure(ctx, load); err != nil {
				return err
			}
		}
		return nil
	})
}

func (b *backupBench) keys() int { return int(b.gb * 1e9 / backupValue) }

// connect connects to the group and disables persistence, which would cause unrelated forks.
func (b *backupBench) connect(ctx context.Context) (err error) {
	if b.password, err = b.lab.password(ctx); err != nil {
		return err
	}
	servers := shards.Servers{Password: b.password}
	for node := 1; node <= b.lab.nodes; node++ {
		addr := fleet.Addr{Host: b.lab.m.host(node), Port: fleet.DefaultPort}
		server := redis.Dial(addr, b.password)
		servers.Addrs = append(servers.Addrs, addr)
		if err := errors.Join(server.ConfigSet(ctx, "appendonly", "no"), server.ConfigSet(ctx, "save", ""), server.Close()); err != nil {
			return err
		}
	}
	found, err := servers.Find(ctx)
	if err != nil {
		return err
	}
	b.shard = found[0]
	b.master = goredis.NewClient(&goredis.Options{Addr: b.shard.Master.String(), Password: b.password, Protocol: 2, PoolSize: backupClients, ReadTimeout: time.Minute})
	return nil
}

// splitCores reserves half of the cores for the master and clients, as if they had their own host.
func (b *backupBench) splitCores(ctx context.Context) error {
	if b.shared {
		return unix.SchedGetaffinity(0, &b.theirs)
	}
	own, theirs, err := halves()
	if b.theirs = theirs; err != nil {
		return err
	}
	for _, addr := range append(b.shard.Replicas, b.shard.Master) {
		server, cores := redis.Network{}.Source(addr, b.password), theirs
		if addr == b.shard.Master {
			cores = own
		}
		info, err := server.Info(ctx, "server")
		pid, bad := strconv.Atoi(info["process_id"])
		if err = cmp.Or(err, bad, server.Close()); err == nil {
			err = pinTo(cores, pid)
		}
		if err != nil {
			return err
		}
	}
	return pinTo(own, os.Getpid())
}

func hexValue(random *rand.ChaCha8) string {
	var raw [backupValue / 2]byte
	_, _ = random.Read(raw[:]) // it never fails
	return hex.EncodeToString(raw[:])
}

func (b *backupBench) fill(ctx context.Context) error {
	progress("writing %d keys", b.keys())
	random := rand.NewChaCha8([32]byte{})
	pipe := b.master.Pipeline()
	for key := range b.keys() {
		pipe.Set(ctx, strconv.Itoa(key), hexValue(random), 0)
		if pipe.Len() < 5000 && key < b.keys()-1 {
			continue
		}
		pipe.Do(ctx, "WAIT", len(b.shard.Replicas), 30_000) // a lagging replica could need a full sync
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
	}
	return nil
}

// underLoad runs f under load and returns its duration and each command's latency. A command delayed by
// its predecessor is timed from when it was due.
func (b *backupBench) underLoad(ctx context.Context, load int, f func() error) (took time.Duration, all []time.Duration, err error) {
	clients, done := errgroup.Group{}, make(chan struct{})
	times := make([][]time.Duration, backupClients)
	every, began := time.Second*backupClients/time.Duration(load), time.Now()
	for i := range times {
		clients.Go(func() error {
			random := rand.NewChaCha8([32]byte{byte(i), 1})
			var behind time.Duration
			for n := 0; ; n++ {
				select {
				case <-done:
					return nil
				case <-time.After(time.Until(began.Add(every*time.Duration(n) + every*time.Duration(i)/backupClients))):
				}
				args := []any{"GET", int(random.Uint64()>>1) % b.keys()}
				if n%2 == 0 {
					args = []any{"SET", args[1], hexValue(random)}
				}
				sent := time.Now()
				if err := b.master.Do(ctx, args...).Err(); err != nil {
					return err
				}
				waited := behind + time.Since(sent)
				times[i], behind = append(times[i], waited), max(0, waited-every)
			}
		})
	}
	err, took = f(), time.Since(began)
	close(done)
	if err = errors.Join(err, clients.Wait()); err != nil {
		return 0, nil, err
	}
	if all = slices.Concat(times...); len(all) == 0 {
		return 0, nil, errors.New("no client received a reply during the run; increase --gb")
	}
	return took, all, nil
}

func p99Of(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)*99/100]
}

func (b *backupBench) forks(ctx context.Context) (int, error) {
	info := b.master.InfoMap(ctx, "stats")
	if info.Err() != nil {
		return 0, info.Err()
	}
	return strconv.Atoi(info.Item("Stats", "total_forks"))
}

func (b *backupBench) measure(ctx context.Context, load int) error {
	before, err := b.forks(ctx)
	if err != nil {
		return err
	}
	dir := filepath.Join(b.lab.m.temp, "store")
	rest := func() error { time.Sleep(backupRest); return ctx.Err() }
	ours := func() error {
		_, err := b.lab.run(ctx, "backup", masterName, "--to", dir, "--spool", filepath.Join(b.lab.m.temp, "spool"))
		return err
	}
	theirs := func() error {
		source := b.shard.Replicas[0]
		cli := exec.CommandContext(ctx, "redis-cli", "-h", source.Host, "-p", strconv.Itoa(source.Port), "--rdb", filepath.Join(dir, "dump.rdb"))
		cli.Env = append(os.Environ(), "REDISCLI_AUTH="+b.password)
		if out, err := cli.CombinedOutput(); err != nil {
			return fmt.Errorf("redis-cli --rdb: %w: %s", err, out)
		}
		return nil
	}
	// Pool the latencies of all idle periods. A median over short periods would hide the host's own
	// pauses.
	took, commands := map[string][]time.Duration{}, map[string][]time.Duration{}
	for range b.rounds {
		for _, step := range []struct {
			name string
			run  func() error
		}{{"rest", rest}, {"redfleet", ours}, {"rest", rest}, {"redis-cli", theirs}} {
			if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
				return err
			}
			t, each, err := b.underLoad(ctx, load, func() error { return startPinned(b.theirs, step.run) })
			if err != nil {
				return err
			}
			progress("%-9s %5.1f s, p99 %s", step.name, t.Seconds(), p99Of(each))
			took[step.name], commands[step.name] = append(took[step.name], t), append(commands[step.name], each...)
		}
	}
	after, err := b.forks(ctx)
	if err != nil {
		return err
	}
	alone := p99Of(commands["rest"]).Seconds()
	fmt.Printf("backup gb=%g redfleet_s=%.1f redis_cli_s=%.1f p99_ratio=%.2f master_forks=%d redis_cli_p99_ratio=%.2f p99_alone_ms=%.2f load=%d\n", b.gb,
		median(took["redfleet"]).Seconds(), median(took["redis-cli"]).Seconds(), p99Of(commands["redfleet"]).Seconds()/alone, after-before,
		p99Of(commands["redis-cli"]).Seconds()/alone, alone*1000, load)
	if after != before {
		return errors.New("the master has forked")
	}
	return nil
}
