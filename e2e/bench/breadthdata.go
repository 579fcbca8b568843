package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
)

// timeShape times the data commands on a tenth of a shape, and on all of it.
func (b *breadth) timeShape(ctx context.Context, s shape) error {
	tenth, first := s, len(b.rows)
	tenth.count /= 10
	if err := (&dataRun{breadth: b, shape: tenth}).run(ctx); err != nil {
		return err
	}
	small := b.rows[first:]
	if err := (&dataRun{breadth: b, shape: s}).run(ctx); err != nil {
		return err
	}
	for i, r := range b.rows[first+len(small):] {
		if growth := r.took.Seconds() / small[i].took.Seconds(); growth > b.worstGrowth {
			b.worstGrowth, b.grewMost = growth, r.command+" of the shape "+s.name
		}
		if r.command == "import" && b.importRatio == 0 {
			b.importRatio = r.ratio()
		} else if r.command == "restore-overwrite" && b.overwriteRatio == 0 {
			b.overwriteRatio = r.ratio()
		}
	}
	return nil
}

// dataRun times the data commands on one data set.
type dataRun struct {
	*breadth
	shape shape
	plain restoreBench
	// keyspace has the source's key counts, as INFO shows them.
	keyspace string
	// These are the times of a plain server.
	save, load, loadAndSync baseline

	lab     *lab
	servers []*goredis.Client
	// err is the first failure. Later commands do not run.
	err error
}

func (d *dataRun) run(ctx context.Context) (err error) {
	d.plain = restoreBench{m: d.m, dir: filepath.Join(d.m.temp, "plain")}
	defer func() { err = errors.Join(err, os.RemoveAll(d.plain.dir)) }()
	err = d.plain.withServer(ctx, 1, func(c *goredis.Client) error {
		if err := d.shape.fill(ctx, c); err != nil {
			return err
		}
		began := time.Now()
		err := c.Save(ctx).Err()
		d.save, d.keyspace = baseline{"save", time.Since(began)}, keyCounts(ctx, c)
		return err
	})
	if err != nil {
		return err
	}
	d.load.name, d.loadAndSync.name = "load", "load-and-sync"
	if d.load.took, d.loadAndSync.took, err = d.plain.loadAndSync(ctx); err != nil {
		return err
	}
	if err := d.withLab(ctx, d.importAndRead); err != nil {
		return err
	}
	return d.withLab(ctx, d.restore)
}

func (d *dataRun) importAndRead(ctx context.Context) {
	err := d.plain.withServer(ctx, 1, func(c *goredis.Client) error {
		d.time(ctx, "import", d.loadAndSync, "import", masterName, "--from", "redis://"+c.Options().Addr, "--cut-over")
		return nil
	})
	store := filepath.Join(d.plain.dir, "store")
	d.err = errors.Join(d.err, err, os.Mkdir(store, 0o700))
	d.time(ctx, "compare", d.load, "compare", masterName, "--rate", "0")
	d.time(ctx, "backup", d.save, "backup", masterName, "--to", store, "--spool", filepath.Join(d.plain.dir, "spool"))
	d.time(ctx, "backup-verify", d.load, "backup", "verify", masterName, "--from", store)
	d.time(ctx, "backup-analyze", d.load, "backup", "analyze", masterName, "--from", store)
	d.time(ctx, "backup-export", d.load, "backup", "export", masterName, "--from", store, "--out", filepath.Join(d.plain.dir, "out"))
	d.time(ctx, "restore-match", d.load, "restore", masterName, "--from", store, "--match", "k:*3", "--replace")
}

// restore restores the exported file, which also checks that, into an empty group and again after some writes.
func (d *dataRun) restore(ctx context.Context) {
	file := filepath.Join(d.plain.dir, "out", "dump.rdb")
	empty := baseline{"restore", d.time(ctx, "restore", d.loadAndSync, "restore", masterName, "--from", file)}
	for _, c := range d.servers { // the replicas refuse
		_ = c.MSet(ctx, "k:1", "changed", "added", "later").Err()
	}
	d.time(ctx, "restore-overwrite", empty, "restore", masterName, "--from", file, "--overwrite", masterName)
}

// withLab calls f with a new group of three.
func (d *dataRun) withLab(ctx context.Context, f func(context.Context)) (err error) {
	d.lab, _, err = d.m.labUp(ctx, failoverNodes, d.m.consul.addr)
	defer func() { err = errors.Join(err, d.lab.down()) }()
	if err != nil {
		return err
	}
	if d.servers, err = d.lab.dialServers(ctx); err != nil {
		return err
	}
	f(ctx)
	for _, c := range d.servers {
		_, _ = c.FlushAllAsync(ctx).Err(), c.Close() // it only saves the time of the final snapshots
	}
	return d.err
}

func (l *lab) dialServers(ctx context.Context) (all []*goredis.Client, _ error) {
	password, err := l.password(ctx)
	for node := 1; err == nil && node <= l.nodes; node++ {
		addr := fleet.Addr{Host: l.m.host(node), Port: fleet.DefaultPort}
		all = append(all, goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: password, Protocol: 2, ReadTimeout: time.Minute}))
	}
	return all, err
}

// time waits until no server writes a file, adds the row of a command, and checks that all servers then have all keys.
func (d *dataRun) time(ctx context.Context, name string, base baseline, args ...string) time.Duration {
	var c cost
	if d.err == nil {
		d.err = d.awaitQuiet(ctx)
	}
	if d.err == nil {
		c, d.err = d.lab.measure(ctx, args...)
	}
	for i := 0; d.err == nil && i < len(d.servers); i++ {
		if has := keyCounts(ctx, d.servers[i]); has != d.keyspace {
			d.err = fmt.Errorf("after %s, %s has %s, expected %s", name, d.servers[i].Options().Addr, has, d.keyspace)
		}
	}
	if d.err == nil {
		d.add(row{name, fmt.Sprintf("shape=%s count=%d", d.shape.name, d.shape.count), c, base})
	}
	return c.took
}

func keyCounts(ctx context.Context, c *goredis.Client) string {
	return strings.Join(regexp.MustCompile(`db\d+:keys=\d+,expires=\d+`).FindAllString(c.Info(ctx, "keyspace").Val(), -1), " ")
}

func (d *dataRun) awaitQuiet(ctx context.Context) error {
	writing, quietSince := regexp.MustCompile(`(aof_rewrite_(in_progress|scheduled)|rdb_bgsave_in_progress):1`), time.Now()
	return pollFor(ctx, "no server writes a file", func() (bool, error) {
		if slices.ContainsFunc(d.servers, func(c *goredis.Client) bool { return writing.MatchString(c.Info(ctx, "persistence").Val()) }) {
			quietSince = time.Now()
		}
		return time.Since(quietSince) > 150*time.Millisecond, nil // a server starts its jobs ten times a second
	})
}

// timeDelayedCompare runs compare at its default rate over connections with a round trip of 1 ms.
func (b *breadth) timeDelayedCompare(ctx context.Context) (err error) {
	const count, size = 2000, 30_000
	ctx, stopRelay := context.WithCancel(ctx)
	defer stopRelay()
	l, _, err := b.m.labUp(ctx, failoverNodes, b.m.consul.addr)
	defer func() { err = errors.Join(err, l.down()) }()
	var relay zoneRelay
	if err == nil {
		err = relay.interpose(ctx, l)
	}
	if err != nil {
		return err
	}
	servers, err := l.dialServers(ctx)
	values := shape{script: fmt.Sprintf(`redis.call("SET", "k:" .. i, noise(i, %d))`, size), count: count}
	for _, c := range servers {
		if err == nil && strings.Contains(c.Info(ctx, "replication").Val(), "role:master") {
			err = errors.Join(values.fill(ctx, c), c.Wait(ctx, len(servers)-1, time.Minute).Err())
		}
		_ = c.Close()
	}
	if err != nil {
		return err
	}
	relay.delay.Store(&zoneDelay{time.Millisecond, true})
	c, err := l.measure(ctx, "compare", masterName)
	if err == nil {
		allowed := baseline{"rate", count * size / 1024 * time.Second / keycopy.DefaultRate}
		b.add(row{"compare", fmt.Sprintf("shape=30kb count=%d delay=1ms", count), c, allowed})
	}
	return err
}
