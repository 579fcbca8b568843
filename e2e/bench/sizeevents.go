package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	commandStall = 3 * time.Second
	// forkStall is added to each fork, which then takes as long as with tens of gigabytes.
	forkStall = 1500 * time.Millisecond
)

// sizeEvent is something that happens to a group with data.
type sizeEvent struct {
	name string
	// run returns once the group can recover without further help.
	run      func(*sizeRound, context.Context) error
	evaluate func(r, plain sizeResult) evaluation
}

func (e sizeEvent) String() string { return e.name }

// sizeEvents has the slow write after all restarts, which would repeat it when they load the AOF.
func sizeEvents() []sizeEvent {
	return []sizeEvent{
		{"rolling-restart", (*sizeRound).restartAll, evaluateRestart},
		{"crash", (*sizeRound).crash, evaluateCrash},
		{"hung", (*sizeRound).hang, evaluateHang},
		{"cold-start", (*sizeRound).coldStart, evaluateColdStart},
		{"slow-command", (*sizeRound).slowRead, evaluateStall},
		{"slow-write", (*sizeRound).slowWrite, evaluateSlowWrite},
		{"slow-fork", (*sizeRound).slowForks, evaluateStall},
	}
}

func (r *sizeRound) restartAll(ctx context.Context) error {
	if r.level == plainLevel {
		if err := r.restartManually(ctx); err != nil {
			return err
		}
		return r.watch.awaitRestarts(ctx)
	}
	// The skipped gates measure the host, which the three servers share.
	_, err := r.lab.run(ctx, "restart", masterName, "--yes", "--wait", "--soak", "1s", "--timeout", "24h",
		"--skip-gate", "fsync,latency,memory")
	if err != nil {
		return err
	}
	return r.watch.awaitRestarts(ctx)
}

// restartManually restarts each replica, and then the master after SENTINEL FAILOVER.
func (r *sizeRound) restartManually(ctx context.Context) error {
	for i := range failoverNodes {
		node := (r.master+i)%failoverNodes + 1
		if _, err := r.awaitIdle(ctx); err != nil {
			return err
		}
		if node == r.master {
			if err := r.failOverManually(ctx); err != nil {
				return err
			}
		}
		if err := r.restartServer(ctx, node, syscall.SIGTERM); err != nil {
			return err
		}
	}
	return nil
}

func (r *sizeRound) failOverManually(ctx context.Context) error {
	addr := r.group.sentinels[0].Addr().String()
	sentinel := goredis.NewSentinelClient(&goredis.Options{Addr: addr, Password: manualPassword})
	defer sentinel.Close()
	if err := sentinel.Failover(ctx, masterName).Err(); err != nil {
		return err
	}
	return pollFor(ctx, "the other replica has left the old master", func() (bool, error) {
		s, err := r.state(ctx, r.master)
		return len(s.Acknowledged) == 0, err
	})
}

// restartServer ends a server. An agent starts it again; plain Redis is started once another server is master.
func (r *sizeRound) restartServer(ctx context.Context, node int, signal syscall.Signal) error {
	if err := endProcesses(ctx, signal, r.watch.pid(node)); err != nil || r.level != plainLevel {
		return err
	}
	master, err := r.group.waitOtherMaster(ctx, node)
	if err == nil {
		_, err = r.manual.script(ctx, "start.sh", strconv.Itoa(node), strconv.Itoa(master))
	}
	return err
}

func (r *sizeRound) crash(ctx context.Context) error {
	return r.restartServer(ctx, r.master, syscall.SIGKILL)
}

// hang stops the master. Once another server has taken over, its agent kills it; without redfleet, the benchmark does.
func (r *sizeRound) hang(ctx context.Context) error {
	if err := syscall.Kill(r.watch.pid(r.master), syscall.SIGSTOP); err != nil {
		return err
	}
	_, err := r.group.waitOtherMaster(ctx, r.master)
	if err = errors.Join(err, r.writer.awaitWrite(ctx)); r.level != plainLevel {
		return err
	}
	return errors.Join(err, r.crash(ctx))
}

// coldStart kills everything but Consul. The files stay in the page cache as far as they fit.
func (r *sizeRound) coldStart(ctx context.Context) error {
	start := r.lab.start
	if r.level == plainLevel {
		start = r.manual.start
		if err := r.onServers(ctx, "CONFIG", "REWRITE"); err != nil { // stores the roles that start.sh has set
			return err
		}
	}
	err := r.killNodes(ctx)
	for node := 1; node <= failoverNodes && err == nil; node++ {
		err = start(ctx, node)
	}
	return err
}

// slowRead blocks the master as KEYS does, for a time that does not depend on the data.
func (r *sizeRound) slowRead(ctx context.Context) error {
	const script = `local function now() local t = redis.call("TIME") return t[1] * 1e6 + t[2] end
local last = now() + ARGV[1]
while now() < last do for i = 1, 1e5 do end end
return 0`
	return r.sendTwice(ctx, "EVAL", script, 0, commandStall.Microseconds())
}

// slowWrite merges a set with itself many times. Unlike a script, that is as slow on the replicas.
func (r *sizeRound) slowWrite(ctx context.Context) error {
	union := func(copies int) []any {
		return append([]any{"SUNIONSTORE", "bench:union"}, slices.Repeat([]any{"bench:set"}, copies)...)
	}
	members := make([]any, 10_000)
	for i := range members {
		members[i] = fmt.Sprint("member:", i)
	}
	if err := r.application.SAdd(ctx, "bench:set", members...).Err(); err != nil {
		return err
	}
	const sample = 100
	fastest := time.Hour
	for range 3 {
		began := time.Now()
		if err := r.servers[r.master-1].Do(ctx, union(sample)...).Err(); err != nil {
			return err
		}
		fastest = min(fastest, time.Since(began))
		if err := r.writer.awaitWrite(ctx); err != nil {
			return err
		}
	}
	return r.sendTwice(ctx, union(int(sample*commandStall/fastest))...)
}

// sendTwice sends a slow command, and retries it as soon as the group serves again.
func (r *sizeRound) sendTwice(ctx context.Context, args ...any) error {
	master := r.servers[r.master-1]
	if err := master.Do(ctx, "SLOWLOG", "RESET").Err(); err != nil {
		return err
	}
	for range 2 {
		if err := r.application.Do(ctx, args...).Err(); err != nil {
			r.progress("%s failed: %v", args[0], err)
		}
		if err := r.writer.awaitWrite(ctx); err != nil {
			return err
		}
		// Replicas that still repeat a write would take CPU time from the master, and lengthen the second stall.
		for i, s := range r.servers {
			if i+1 != r.master {
				_ = s.Ping(ctx).Err()
			}
		}
	}
	return poll(ctx, sizePoll, "the slow log shows the command", func() error {
		entries, err := master.SlowLogGet(ctx, 128).Result()
		for _, e := range entries {
			if e.Args[0] == args[0] {
				r.result.stall = max(r.result.stall, e.Duration)
			}
		}
		if err == nil && r.result.stall == 0 {
			return errors.New("it has not run")
		}
		return err
	})
}

// slowForks makes the master take a snapshot. Until the group has recovered, every fork of every server is slow.
func (r *sizeRound) slowForks(ctx context.Context) error {
	stalling, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	r.endFault = func() { cancel(); running.Wait() }
	stalled := make(chan struct{})
	notify := sync.OnceFunc(func() { close(stalled) })
	for node := 1; node <= failoverNodes; node++ {
		running.Go(func() { stallAtForks(stalling, r.watch.pid(node), notify) })
	}
	if err := r.servers[r.master-1].BgSave(ctx).Err(); err != nil {
		r.progress("BGSAVE failed: %v", err) // a demotion closes the connection
	}
	select {
	case <-stalled:
	case <-ctx.Done():
	}
	return poll(ctx, sizePoll, "the master has forked", func() error {
		s, err := r.state(ctx, r.master)
		r.result.stall = forkStall + s.lastFork
		return err
	})
}

// stallAtForks stops a process for forkStall whenever it has a new child, and then calls notify.
func stallAtForks(ctx context.Context, pid int, notify func()) {
	for last := ""; ctxtime.Sleep(ctx, 2*time.Millisecond) == nil; {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
		if err != nil {
			return // it has exited
		}
		if child := strings.TrimSpace(string(text)); child != "" && child != last {
			last = child
			_ = syscall.Kill(pid, syscall.SIGSTOP)
			time.Sleep(forkStall)
			_ = syscall.Kill(pid, syscall.SIGCONT)
			notify()
		}
	}
}
