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
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	restoreValue = 100
	// restoreMemoryLimit applies to the command together with its scratch server.
	restoreMemoryLimit = 200 << 20
	// restoreGrowthLimit is how much longer a key may take at a larger size than at the first.
	restoreGrowthLimit = 1.5
	plainPort          = 6390
	// matchedKeys is the number of keys that match key:1????.
	matchedKeys = 10_000
)

// restoreBench restores one RDB file into an empty group of three. The baseline is a plain server without an AOF that
// loads the file and then syncs two replicas.
type restoreBench struct {
	m    *machine
	keys int
	dir  string
}

func benchRestore(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	list := flags.String("keys", "2000000", "comma-separated numbers of keys; needs 1 GB of memory for each million")
	only := flags.String("only", "restore,match,scratch,import", "comma-separated ways to fill the group")
	network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
	if err := flags.Parse(args); err != nil {
		return err
	}
	sizes, err := parseSizes("--keys", *list, 1000, 1_000_000_000)
	if err != nil {
		return err
	}
	var first float64
	for _, keys := range sizes {
		var took time.Duration
		err := withMachine(ctx, *binary, func(m *machine) (err error) {
			m.net = *network
			took, err = restoreBench{m, keys, filepath.Join(m.temp, "plain")}.run(ctx, strings.Split(*only, ","))
			return err
		})
		if err != nil {
			return err
		}
		each := took.Seconds() / float64(keys)
		if first = cmp.Or(first, each); each > restoreGrowthLimit*first {
			return fmt.Errorf("a key takes %.1f times as long with %d keys as with %d", each/first, keys, sizes[0])
		}
	}
	return nil
}

// run prints a line for each way, and returns the duration of the ordinary restore.
func (b restoreBench) run(ctx context.Context, ways []string) (took time.Duration, err error) {
	file := filepath.Join(b.dir, "1", "dump.rdb")
	if err := b.withServer(ctx, 1, func(c *goredis.Client) error { return b.fill(ctx, c, "key:%d") }); err != nil {
		return 0, err
	}
	if slices.Contains(ways, "restore") {
		_, engine, err := b.loadAndSync(ctx)
		if err != nil {
			return 0, err
		}
		var peak int64
		if took, peak, err = b.measure(ctx, nil, "restore", masterName, "--from", file); err != nil {
			return 0, err
		}
		fmt.Printf("restore keys=%d engine_s=%.1f redfleet_s=%.1f ratio=%.2f rss_mb=%d\n",
			b.keys, engine.Seconds(), took.Seconds(), took.Seconds()/engine.Seconds(), peak>>20)
		if peak > restoreMemoryLimit {
			return 0, fmt.Errorf("the restore used more than %d MB", restoreMemoryLimit>>20)
		}
	}
	if slices.Contains(ways, "match") && b.keys >= 2*matchedKeys {
		if _, _, err := b.measure(ctx, b.restoreMatching, "restore", masterName, "--from", file); err != nil {
			return 0, err
		}
	}
	if slices.Contains(ways, "scratch") {
		if err := eraseChecksum(file); err != nil {
			return 0, err
		}
		if err := b.printRate(ctx, "restore_scratch", "restore", masterName, "--from", file); err != nil {
			return 0, err
		}
	}
	if !slices.Contains(ways, "import") {
		return took, nil
	}
	return took, b.withServer(ctx, 1, func(c *goredis.Client) error {
		return b.printRate(ctx, "import", "import", masterName, "--from", "redis://"+c.Options().Addr, "--cut-over")
	})
}

// eraseChecksum makes a file look like one saved with "rdbchecksum no", which is restored through the scratch server.
func eraseChecksum(file string) error {
	stat, err := os.Stat(file)
	if err != nil {
		return err
	}
	return errors.Join(os.Truncate(file, stat.Size()-8), os.Truncate(file, stat.Size()))
}

// withServer starts a plain server, and calls f when it has loaded the data in its directory.
func (b restoreBench) withServer(ctx context.Context, node int, f func(*goredis.Client) error) (err error) {
	dir, addr := filepath.Join(b.dir, strconv.Itoa(node)), fleet.Addr{Host: b.m.host(node), Port: plainPort}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	server, err := startDaemon(filepath.Join(dir, "log"), "redis-server", "--dir", dir, "--bind", addr.Host,
		"--port", strconv.Itoa(addr.Port), "--save", "", "--protected-mode", "no",
		"--repl-diskless-sync-delay", "1", "--repl-diskless-sync-max-replicas", "2") // one snapshot for both, no delay
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.stop()) }()
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Protocol: 2, ReadTimeout: 10 * time.Minute})
	defer c.Close()
	if err := awaitInfo(ctx, c, "loading:0"); err != nil {
		return errors.Join(err, server.checkRunning())
	}
	return f(c)
}

func awaitInfo(ctx context.Context, c *goredis.Client, line string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	return poll(ctx, 20*time.Millisecond, c.Options().Addr+" reports "+line, func() error {
		info, err := c.Info(ctx).Result()
		if err == nil && !strings.Contains(info, "\n"+line+"\r") {
			err = errors.New("not yet")
		}
		return err
	})
}

// fill saves keys whose names have the given format, with a number.
func (b restoreBench) fill(ctx context.Context, c *goredis.Client, format string) error {
	progress("writing %d keys", b.keys)
	random := rand.NewChaCha8([32]byte{})
	var raw [restoreValue / 2]byte
	var pairs []any
	for key := range b.keys {
		_, _ = random.Read(raw[:]) // it never fails
		pairs = append(pairs, fmt.Sprintf(format, key), hex.EncodeToString(raw[:]))
		if len(pairs) < 2000 && key < b.keys-1 {
			continue
		}
		if err := c.MSet(ctx, pairs...).Err(); err != nil {
			return err
		}
		pairs = pairs[:0]
	}
	return c.Save(ctx).Err()
}

// loadAndSync returns the times until a plain server has loaded the file, and until two replicas have synced with it too.
func (b restoreBench) loadAndSync(ctx context.Context) (loaded, took time.Duration, err error) {
	err = b.withServer(ctx, 2, func(second *goredis.Client) error {
		return b.withServer(ctx, 3, func(third *goredis.Client) error {
			began := time.Now()
			return b.withServer(ctx, 1, func(*goredis.Client) error {
				loaded = time.Since(began)
				const linked = "master_link_status:up"
				follow := func(c *goredis.Client) error { return c.Do(ctx, "REPLICAOF", b.m.host(1), plainPort).Err() }
				if err := errors.Join(follow(second), follow(third)); err != nil {
					return err
				}
				err := errors.Join(awaitInfo(ctx, second, linked), awaitInfo(ctx, third, linked))
				took = time.Since(began)
				return err
			})
		})
	})
	return loaded, took, err
}

func (b restoreBench) printRate(ctx context.Context, name string, args ...string) error {
	took, peak, err := b.measure(ctx, nil, args...)
	if err == nil {
		fmt.Printf("%s keys=%d redfleet_s=%.1f keys_per_s=%.0f rss_mb=%d\n",
			name, b.keys, took.Seconds(), float64(b.keys)/took.Seconds(), peak>>20)
	}
	return err
}

// measure runs a command that fills a new group, and checks that every server then has all keys. If then is not nil,
// it runs last, and receives the command's duration.
func (b restoreBench) measure(ctx context.Context, then func(context.Context, *lab, time.Duration) error, args ...string,
) (took time.Duration, peak int64, err error) {
	l, _, err := b.m.labUp(ctx, 3, b.m.consul.addr)
	defer func() { err = errors.Join(err, l.down()) }()
	if err != nil {
		return 0, 0, err
	}
	c, err := l.measure(ctx, args...)
	if took, peak = c.took, c.peak; err != nil {
		return 0, 0, err
	}
	password, err := l.password(ctx)
	for node := 1; node <= l.nodes && err == nil; node++ {
		addr := fleet.Addr{Host: b.m.host(node), Port: fleet.DefaultPort}
		c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: password, Protocol: 2})
		keys, failed := c.DBSize(ctx).Result()
		if err = errors.Join(failed, c.Close()); err == nil && keys != int64(b.keys) {
			err = fmt.Errorf("%s has %d keys, expected %d", addr, keys, b.keys)
		}
	}
	if err == nil && then != nil {
		err = then(ctx, l, took)
	}
	return took, peak, err
}

// restoreMatching deletes some expiring keys of a full group, and restores them from a backup while a client writes
// other keys as fast as it can. full is the duration of the restore into the empty, idle group.
func (b restoreBench) restoreMatching(ctx context.Context, l *lab, full time.Duration) error {
	password, err := l.password(ctx)
	if err != nil {
		return err
	}
	c := goredis.NewFailoverClient(&goredis.FailoverOptions{MasterName: masterName, Password: password, SentinelPassword: password,
		SentinelAddrs: []string{fleet.Addr{Host: b.m.host(1), Port: fleet.DefaultSentinelPort}.String()}, Protocol: 2})
	defer c.Close()
	// each returns the sum of the replies to a command on each of the keys.
	each := func(command string, args ...any) (int64, error) {
		const script = "local n = 0 for i = ARGV[1], 2*ARGV[1]-1 do n = n + redis.call(ARGV[2], 'key:' .. i, unpack(ARGV, 3)) end return n"
		return c.Eval(ctx, script, nil, append([]any{matchedKeys, command}, args...)...).Int64()
	}
	store, expires := b.dir, time.Now().Add(24*time.Hour).Unix()
	_, dated := each("EXPIREAT", expires)
	_, saved := l.run(ctx, "backup", masterName, "--to", store)
	deleted, err := each("DEL")
	if err := errors.Join(dated, saved, err); err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	writes := make(chan int)
	go func() {
		n := 0
		for c.Set(running, "load:"+strconv.Itoa(n%1000), n, 0).Err() == nil {
			n++
		}
		writes <- n
	}()
	began := time.Now()
	_, err = l.run(ctx, "restore", masterName, "--from", store, "--match", "key:1????")
	took := time.Since(began)
	stop()
	sum, failed := each("EXPIRETIME")
	fmt.Printf("restore_match keys=%d matched=%d full_s=%.1f match_s=%.1f writes_per_s=%.0f\n",
		b.keys, deleted, full.Seconds(), took.Seconds(), float64(<-writes)/took.Seconds())
	if err = errors.Join(err, failed); err == nil && sum != matchedKeys*expires {
		err = errors.New("some keys or their expiries were not restored")
	} else if err == nil && took > full {
		err = errors.New("the restore of some keys took longer than that of all")
	}
	return err
}
