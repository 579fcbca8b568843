package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// A key with sizeValue random bytes takes about sizePerKey bytes of memory.
	sizeValue, sizePerKey = 160, 270
	// rareSaves keeps the final save of a stop, but no periodic snapshot falls into an event.
	rareSaves = "86400 1"
)

// sizeGroup is a group of three nodes with data: a lab, or a manual group for plainLevel.
type sizeGroup struct {
	level  fleet.Durability
	m      *machine
	lab    *lab
	manual *manualGroup
	dir    string
	keys   int
	filled bool

	group   *group
	servers []*goredis.Client
	// application connects through a proxy, or to the master that plain Sentinel names.
	application *goredis.Client
	// logStart is where the current event begins in each server's log.
	logStart [failoverNodes]int
}

func (g *sizeGroup) progress(format string, args ...any) {
	progress("%s %s: %s", time.Now().Format(time.TimeOnly), g.level, fmt.Sprintf(format, args...))
}

func (g *sizeGroup) create(ctx context.Context, gb float64) error {
	start := g.startLab
	if g.level == plainLevel {
		start = g.startPlain
	}
	if err := start(ctx); err != nil {
		return err
	}
	g.keys = int(gb * 1e9 / sizePerKey)
	if err := g.fill(ctx); err != nil || g.level != fleet.Synchronous {
		return err
	}
	return g.lab.setDurability(ctx, g.level)
}

// eagerPool is a pool size. After that many failed dials, go-redis would try only once a second.
const eagerPool = 1 << 16

func dialEagerly(addr fleet.Addr, password string) *goredis.Client {
	return goredis.NewClient(&goredis.Options{
		Addr: addr.String(), Password: password, Protocol: 2, DisableIdentity: true, ReadTimeout: wireLimit,
		MaxRetries: -1, DialerRetries: 1, DialerRetryTimeout: time.Millisecond, PoolSize: eagerPool,
	})
}

func (g *sizeGroup) connect(password string, host func(int) string) {
	g.group = dialGroup(failoverNodes, password, host)
	for _, s := range g.group.servers {
		g.servers = append(g.servers, dialEagerly(s.Addr(), password))
	}
}

func (g *sizeGroup) startLab(ctx context.Context) (err error) {
	g.lab, _, err = g.m.labUp(ctx, failoverNodes, g.m.consul.addr, "--proxy")
	if g.dir = g.lab.dir; err != nil {
		return err
	}
	password, err := g.lab.password(ctx)
	if err != nil {
		return err
	}
	g.connect(password, g.m.host)
	g.application = dialEagerly(fleet.Addr{Host: g.m.host(1), Port: proxyPort}, password)
	path := filepath.Join(g.dir, "spec.toml")
	spec, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path, fmt.Appendf(spec, "[group.config]\nsave = %q\n", rareSaves), 0o600); err != nil {
		return err
	}
	_, err = g.lab.run(ctx, "apply", path, "--yes", "--wait")
	return err
}

func (g *sizeGroup) startPlain(ctx context.Context) (err error) {
	g.manual, _, err = g.m.manualUp(ctx, failoverNodes, "seeded")
	if g.dir = g.manual.dir; err != nil {
		return err
	}
	g.connect(manualPassword, g.manual.host)
	g.application = goredis.NewFailoverClient(&goredis.FailoverOptions{
		MasterName: masterName, SentinelAddrs: []string{g.group.sentinels[0].Addr().String()},
		Password: manualPassword, SentinelPassword: manualPassword, Protocol: 2, DisableIdentity: true,
		ReadTimeout: wireLimit, MaxRetries: -1, PoolSize: eagerPool,
	})
	return errors.Join(g.onServers(ctx, "CONFIG", "SET", "save", rareSaves),
		g.onServers(ctx, "CONFIG", "SET", "appendonly", "yes"), g.onServers(ctx, "CONFIG", "REWRITE"))
}

func (g *sizeGroup) onServers(ctx context.Context, args ...any) (err error) {
	for _, s := range g.servers {
		err = errors.Join(err, s.Do(ctx, args...).Err())
	}
	return err
}

// fill writes the keys with the AOF off, so that each server stores them only once.
func (g *sizeGroup) fill(ctx context.Context) error {
	master, err := g.awaitIdle(ctx)
	if err != nil {
		return err
	}
	g.progress("writing %d keys", g.keys)
	if err := g.onServers(ctx, "CONFIG", "SET", "appendonly", "no"); err != nil {
		return err
	}
	const batch = 500
	random, pipe := rand.NewChaCha8([32]byte{}), g.servers[master-1].Pipeline()
	for first := 0; first < g.keys; first += batch {
		values, pairs := make([]byte, batch*sizeValue), make([]any, 0, 2*batch)
		_, _ = random.Read(values) // it never fails
		for i := range min(batch, g.keys-first) {
			pairs = append(pairs, "key:"+strconv.Itoa(first+i), values[i*sizeValue:][:sizeValue])
		}
		if pipe.MSet(ctx, pairs...); pipe.Len() < 40 && first+batch < g.keys {
			continue
		}
		pipe.Do(ctx, "WAIT", failoverNodes-1, 20_000) // a lagging replica could need a full sync
		if _, err := pipe.Exec(ctx); err != nil {
			return err
		}
	}
	used := g.servers[master-1].InfoMap(ctx, "memory").Item("Memory", "used_memory_human")
	g.progress("the master uses %s; writing the AOFs", used)
	if err := g.onServers(ctx, "CONFIG", "SET", "appendonly", "yes"); err != nil {
		return err
	}
	err = g.awaitRedundant(ctx)
	g.filled = true
	return err
}

// checkKeys guards against measuring a group that has lost its data.
func (g *sizeGroup) checkKeys(ctx context.Context) error {
	return poll(ctx, sizePoll, "the master has all keys", func() error {
		keys, err := g.application.DBSize(ctx).Result()
		if err == nil && int(keys) < g.keys {
			return fmt.Errorf("it has %d of %d", keys, g.keys)
		}
		return err
	})
}

// discard ends the group without its final saves.
func (g *sizeGroup) discard() error {
	if g.group != nil {
		g.group.close()
		for _, client := range append(g.servers, g.application) {
			_ = client.Close()
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupLimit)
	defer cancel()
	return g.killNodes(ctx)
}

// killNodes freezes all processes first, so that none reacts to the exit of another.
func (g *sizeGroup) killNodes(ctx context.Context) error {
	pids, err := freezeUnder(g.dir)
	return errors.Join(err, endProcesses(ctx, syscall.SIGKILL, pids...))
}

// freezeUnder sends SIGSTOP to the processes under the directories, and returns their PIDs.
func freezeUnder(dirs ...string) (pids []int, err error) {
	list, err := processes()
	for _, p := range list {
		if slices.ContainsFunc(dirs, p.under) {
			_ = syscall.Kill(p.pid, syscall.SIGSTOP)
			pids = append(pids, p.pid)
		}
	}
	return pids, err
}

// endProcesses signals processes, and waits until their last threads have exited and so released their ports.
func endProcesses(ctx context.Context, signal syscall.Signal, pids ...int) error {
	for _, pid := range pids {
		_ = syscall.Kill(pid, signal) // it may have exited
	}
	return poll(ctx, 10*time.Millisecond, "the processes have exited", func() error {
		for _, pid := range pids {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			zombie := strings.Contains(string(status), "State:\tZ") && strings.Contains(string(status), "Threads:\t1\n")
			if err == nil && !zombie {
				return fmt.Errorf("%d is running", pid)
			}
		}
		return nil
	})
}

// newLog returns what a server has logged since the last call.
func (g *sizeGroup) newLog(node int) (string, error) {
	dir := filepath.Join(g.dir, nodeName(node))
	if g.level != plainLevel {
		dir = filepath.Dir(g.lab.conf(masterName, node, 0))
	}
	text, err := os.ReadFile(filepath.Join(dir, "redis.log"))
	start := g.logStart[node-1]
	if err != nil || len(text) < start {
		return "", errors.Join(fmt.Errorf("the log in %s is incomplete", dir), err)
	}
	g.logStart[node-1] = len(text)
	return string(text[start:]), nil
}

func (g *sizeGroup) skipLogs() error { return g.readLogs(new(sizeResult), 0) }

// readLogs takes figures from the servers' logs, because a restart resets those in INFO.
func (g *sizeGroup) readLogs(r *sizeResult, master int) error {
	loaded := regexp.MustCompile(`DB loaded from (?:append only file|disk): ([0-9.]+) seconds`)
	for node := 1; node <= failoverNodes; node++ {
		text, err := g.newLog(node)
		if err != nil {
			return err
		}
		r.fullSyncs += strings.Count(text, "Full resync from") + strings.Count(text, "PSYNC is not possible") // Redis 8
		r.syncForks += strings.Count(text, "Starting BGSAVE for SYNC")
		if match := loaded.FindStringSubmatch(text); match != nil && node == master {
			r.load, _ = time.ParseDuration(match[1] + "s")
		}
	}
	return nil
}

func (g *sizeGroup) readMemory(r *sizeResult) error {
	r.peakRSS = map[string]int64{}
	list, err := processes()
	for _, p := range list {
		if len(p.argv) < 2 || !p.under(g.dir) {
			continue
		}
		if u, err := usageOf(p.pid); err == nil {
			r.peakRSS[p.argv[1]] = max(r.peakRSS[p.argv[1]], u.peak)
		}
	}
	return err
}
