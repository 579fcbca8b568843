package redismodel

import "time"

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
	s.child = c
	s.p.after(s.forkTime(), func() { s.reap(c) })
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

// forkTime returns a child's run time, including rdb-key-save-delay and Options.SaveTime.
func (s *server) forkTime() time.Duration {
	t := childTime + time.Duration(atoi(s.set["rdb-key-save-delay"])*len(s.data))*time.Microsecond
	if f := s.p.w.opt.SaveTime; f != nil {
		t += f(s.p.addr, len(s.data))
	}
	return t
}

// kill kills the child if it is doing w.
func (s *server) kill(w work) {
	if s.has(w) {
		s.child = nil
	}
}
