package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/data/analysis"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// benchAnalyze compares backup analyze with a plain server that loads the same keys from an RDB file.
func benchAnalyze(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	keys := flags.Int("keys", 10_000_000, "number of keys; needs 500 MB of memory for each million")
	network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
	if err := flags.Parse(args); err != nil {
		return err
	}
	return withoutConsul(*binary, func(m *machine) error {
		m.net = *network
		b, keyFile, store := restoreBench{m, *keys, filepath.Join(m.temp, "plain")}, filepath.Join(m.temp, "fleet.key"), m.temp
		// The names have one pattern, or one prefix each with --depth 2.
		if err := b.withServer(ctx, 1, func(c *goredis.Client) error { return b.fill(ctx, c, "key:%d:v") }); err != nil {
			return err
		}
		began, engine := time.Now(), time.Duration(0)
		if err := b.withServer(ctx, 1, func(*goredis.Client) error {
			engine = time.Since(began)
			return b.withServer(ctx, 2, func(replica *goredis.Client) error { return b.backUpTwice(ctx, replica, store, keyFile) })
		}); err != nil {
			return err
		}
		var slow error
		for _, c := range []struct {
			prefixes, backups int
			flags             []string
		}{
			{1, 1, []string{"--since", "none"}}, {1, 2, nil},
			{*keys, 1, []string{"--depth", "2", "--since", "none"}}, {*keys, 2, []string{"--depth", "2"}},
		} {
			var report analysis.Report
			var took time.Duration
			ended, began := make(chan error, 1), time.Now()
			go func() {
				out, err := command(ctx, m.redfleet, append([]string{"backup", "analyze", masterName, "--from", store, "--fleet", "bench",
					"--key", keyFile, "-o", "json"}, c.flags...)...)
				took = time.Since(began)
				ended <- errors.Join(err, json.Unmarshal([]byte(out), &report))
			}()
			peak, err := m.peakMemory("backup", ended)
			if err != nil {
				return err
			}
			fmt.Printf("analyze keys=%d prefixes=%d backups=%d engine_s=%.1f redfleet_s=%.1f ratio=%.2f rss_mb=%d\n",
				report.Keys, c.prefixes, c.backups, engine.Seconds(), took.Seconds(), took.Seconds()/engine.Seconds(), peak>>20)
			if report.Keys != int64(*keys) || peak > restoreMemoryLimit || took > engine {
				slow = fmt.Errorf("expected %d keys, at most %d MB, and less time than the engine's", *keys, restoreMemoryLimit>>20)
			}
		}
		return slow
	})
}

// backUpTwice attaches a replica to the server on node 1, and takes two backups with a new key.
func (b restoreBench) backUpTwice(ctx context.Context, replica *goredis.Client, dir, keyFile string) error {
	key, err := secret.GenerateKey()
	if err != nil {
		return err
	}
	store, err := storage.Open(ctx, dir, storage.Access{})
	if err != nil {
		return err
	}
	defer store.Close()
	servers := shards.Servers{Addrs: []fleet.Addr{{Host: b.m.host(1), Port: plainPort}, {Host: b.m.host(2), Port: plainPort}}}
	err = errors.Join(key.WriteKey(keyFile), replica.Do(ctx, "REPLICAOF", b.m.host(1), plainPort).Err(), awaitInfo(ctx, replica, "master_link_status:up"))
	for i := 0; i < 2 && err == nil; i++ {
		_, err = backup.Open(store, "bench", masterName, key).Take(ctx, backup.Group{Spec: fleet.GroupSpec{Name: masterName}, Servers: servers},
			backup.TakeOptions{Spool: filepath.Join(b.dir, "spool")})
	}
	return err
}
