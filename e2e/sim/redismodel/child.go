package redismodel

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// child is a server's forked process. There is at most one, so saves, AOF rewrites and full syncs
// wait for each other. Its temporary file is not modeled.
type child struct {
	work work
	// exited marks a zombie. The server calls done when it reaps the child.
	exited bool
	done   func()
}

type work int

const (
	saves work = iota + 1
	rewrites
	feeds // a full sync
)

const (
	// childTime approximates a child's run time for a few MB of data.
	childTime = 60 * time.Millisecond
	// cronPeriod is how often the server checks for scheduled work.
	cronPeriod = 100 * time.Millisecond
)

func (s *server) has(w work) bool { return s.child != nil && s.child.work == w }

// fork starts a child and calls done after it exits.
func (s *server) fork(w work, done func()) {
	c := &child{work: w, done: done}
	s.spawn(c, func() { s.reap(c) })
}

// spawn blocks the server while it forks c, and calls written when c has written the dataset.
func (s *server) spawn(c *child, written func()) {
	s.child = c
	stall := s.timeFor(s.p.w.opt.ForkTime, "")
	s.p.block(stall)
	s.p.after(stall+childTime+s.timeFor(s.p.w.opt.SaveTime, "rdb-key-save-delay"), written)
}

// reap handles a child's exit. A waiting full sync starts immediately, and a scheduled rewrite
// after cronPeriod.
func (s *server) reap(c *child) {
	if s.child != c {
		return
	}
	s.child = nil
	c.done()
	s.fullSync()
	s.p.after(cronPeriod, s.rewriteScheduled)
}

// timeFor adds the duration from an option to that from a directive with a delay per key. Both are optional.
func (s *server) timeFor(option func(fleet.Addr, int) time.Duration, directive string) time.Duration {
	t := time.Duration(atoi(s.set[directive])*len(s.data)) * time.Microsecond
	if option != nil {
		t += option(s.p.addr, len(s.data))
	}
	return t
}

// kill kills the child if it is doing w.
func (s *server) kill(w work) {
	if s.has(w) {
		s.child = nil
	}
}
