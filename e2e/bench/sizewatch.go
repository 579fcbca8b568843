package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const sizePoll = 50 * time.Millisecond

// serverState is a server's reply to INFO.
type serverState struct {
	insync.Server
	at       time.Time
	pid      int
	saving   bool
	lastFork time.Duration
}

// complete reports whether the server has the current data, also in its AOF.
func (s serverState) complete() bool {
	return (s.Master || s.LinkUp) && !s.Loading && s.Fsyncs && s.Rewrite == 0
}

func (g *sizeGroup) state(ctx context.Context, node int) (serverState, error) {
	info, err := g.servers[node-1].Info(ctx).Result()
	number := func(field string) int {
		_, rest, _ := strings.Cut(info, "\n"+field+":")
		value, _, _ := strings.Cut(rest, "\r")
		n, _ := strconv.Atoi(value)
		return n
	}
	return serverState{
		Server: redis.ParseInSync(info), at: time.Now(), pid: number("process_id"),
		saving:   number("rdb_bgsave_in_progress") == 1,
		lastFork: time.Duration(number("latest_fork_usec")) * time.Microsecond,
	}, err
}

// checkRedundant returns an error unless the group has one master and three complete copies that could take over.
func (g *sizeGroup) checkRedundant(ctx context.Context) (saving bool, err error) {
	masters, histories := 0, map[string]bool{}
	for node := 1; node <= failoverNodes; node++ {
		s, err := g.state(ctx, node)
		if err != nil {
			return false, err
		}
		if !s.complete() {
			return false, fmt.Errorf("%s has no complete copy", nodeName(node))
		}
		eligible := s.Master || s.Priority > 0
		if g.level == fleet.Synchronous {
			// A group that is still being filled has no notes.
			note := insync.FindNote(g.servers[node-1].ACLUsers(ctx).Val())
			eligible = !g.filled || note.Record.Set[nodeName(node)] == s.RunID
		}
		if !eligible {
			return false, fmt.Errorf("%s cannot be promoted", nodeName(node))
		}
		if s.Master {
			masters++
		}
		saving, histories[s.ReplID] = saving || s.saving, true
	}
	if masters != 1 || len(histories) != 1 {
		return false, errors.New("the servers do not follow one master")
	}
	return saving, nil
}

func (g *sizeGroup) awaitRedundant(ctx context.Context) error {
	return poll(ctx, sizePoll, "the group is redundant", func() error {
		_, err := g.checkRedundant(ctx)
		return err
	})
}

// awaitIdle waits until the group is redundant, no server saves and the sentinels agree. It returns the master's node.
func (g *sizeGroup) awaitIdle(ctx context.Context) (master int, err error) {
	err = poll(ctx, sizePoll, "the group is idle", func() error {
		saving, err := g.checkRedundant(ctx)
		if saving {
			return errors.New("a server is saving")
		}
		if err == nil {
			master, err = g.group.checkHealth(ctx)
		}
		return err
	})
	return master, err
}

// serverWatch polls the servers during an event, to count the changes of master and to time restarts.
type serverWatch struct {
	stop func()

	mu                sync.Mutex
	last              map[int]serverState
	master, failovers int
	// stopped has the last reply of the previous process, for each node whose new one is not complete yet.
	stopped  map[int]time.Time
	restarts []time.Duration
}

func watchServers(ctx context.Context, g *sizeGroup, master int) *serverWatch {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	w := &serverWatch{master: master, last: map[int]serverState{}, stopped: map[int]time.Time{}}
	w.stop = func() { cancel(); running.Wait() }
	for node := 1; node <= failoverNodes; node++ {
		running.Go(func() {
			for ctxtime.Sleep(ctx, sizePoll) == nil {
				if s, err := g.state(ctx, node); err == nil {
					w.record(node, s)
				}
			}
		})
	}
	return w
}

func (w *serverWatch) record(node int, s serverState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, known := w.last[node]
	w.last[node] = s
	if s.Master && !before.Master && node != w.master {
		w.master = node
		w.failovers++
	}
	if known && before.RunID != s.RunID && w.stopped[node].IsZero() {
		w.stopped[node] = before.at
	}
	if since, restarting := w.stopped[node]; restarting && s.complete() {
		w.restarts = append(w.restarts, s.at.Sub(since))
		delete(w.stopped, node)
	}
}

func (w *serverWatch) pid(node int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last[node].pid
}

func (w *serverWatch) awaitFirstPolls(ctx context.Context) error {
	return w.awaitAll(ctx, "replied", func() int { return len(w.last) })
}

func (w *serverWatch) awaitRestarts(ctx context.Context) error {
	return w.awaitAll(ctx, "restarted", func() int { return len(w.restarts) })
}

func (w *serverWatch) awaitAll(ctx context.Context, what string, count func() int) error {
	return poll(ctx, sizePoll, "all servers have "+what, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if count() < failoverNodes {
			return fmt.Errorf("only %d have", count())
		}
		return nil
	})
}
