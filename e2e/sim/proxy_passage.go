package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// passage judges what becomes of the writes through proxies. It is the model's Witness.
type passage struct {
	w       *World
	proxies []*proxy

	mu     sync.Mutex
	writes map[string]*write
	// master is the one that a write reached last, and since when none has reached another.
	master fleet.Addr
	since  time.Duration
	// named is when most sentinels were last seen to name a master. arrivals wait for the next look at them.
	named    map[naming]time.Duration
	arrivals []arrival
	// passed is each proxy's last acknowledged write, newest each writer's number that was carried out.
	passed map[*proxy]*write
	newest map[*writer]int
}

// write is one through a proxy.
type write struct {
	by     *writer
	number int
	value  string
	began  time.Duration
	// at is the server that carried it out. overtaken: a later one of its writer came before.
	at        fleet.Addr
	overtaken bool
	// refusal is an answer that says that it has not happened.
	refusal string
}

func newPassage(w *World) *passage {
	return &passage{w: w, writes: map[string]*write{}, named: map[naming]time.Duration{}, passed: map[*proxy]*write{}, newest: map[*writer]int{}}
}

func (s *passage) begin(by *writer, number int) *write {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := &write{by: by, number: number, value: fmt.Sprintf("%s#%d", by.name, number), began: s.w.now()}
	s.writes[one.value] = one
	return one
}

// find is nil for any other command. The caller holds mu.
func (s *passage) find(args []string) *write {
	if len(args) != 3 || !strings.HasPrefix(args[1], proxiedKey) {
		return nil
	}
	return s.writes[args[2]]
}

// Reached notes a write for the lease and the fence. A cluster has neither.
func (s *passage) Reached(master fleet.Addr, args []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.find(args); one != nil && s.w.schedule.Cluster == 0 {
		s.arrivals = append(s.arrivals, arrival{one, master, s.w.now()})
	}
}

// Wrote: none happens twice, and none that was refused.
func (s *passage) Wrote(server fleet.Addr, args []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.find(args)
	switch {
	case one == nil:
		return
	case one.at != fleet.Addr{}:
		s.w.fail("proxy-once", "%s is carried out by %s, and was by %s before", one.value, server, one.at)
	case one.refusal != "":
		s.w.fail("proxy-refused", "%s is carried out by %s, after its client was told %q", one.value, server, one.refusal)
	}
	one.at, one.overtaken = server, s.newest[one.by] > one.number
	s.newest[one.by] = max(s.newest[one.by], one.number)
}

// answered holds what a client is told against what has happened.
func (s *passage) answered(one *write, answer string) {
	code, _, _ := strings.Cut(answer, " ")
	if code != "OK" {
		s.w.cover.rule("through a proxy: " + code)
		s.failed(one.value, answer)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch done := one.at != (fleet.Addr{}); {
	case code == "INDOUBT":
	case code != "OK" && done:
		s.w.fail("proxy-refused", "%s was carried out by %s, and its client is told %q", one.value, one.at, answer)
	case code != "OK":
		one.refusal = answer
	case !done:
		s.w.fail("proxy-once", "%s is acknowledged, and no server has carried it out", one.value)
	case one.overtaken:
		s.w.fail("proxy-order", "%s is acknowledged, and was carried out after a later one", one.value)
	default:
		s.passed[one.by.x] = one
		s.w.cover.rule("through a proxy: OK")
	}
}

// failed: a client has noticed something, which it may not where nothing goes wrong.
func (s *passage) failed(who, what string) {
	s.w.trace("writer", "%s: %s", who, what)
	if s.w.schedule.calm() {
		s.w.fail("proxy-unnoticed", "without any fault, %s: %s", who, what)
	}
}

// calm: the schedule has no fault, and operators at most move masters and slots, or change passwords, users and TLS.
func (s Schedule) calm() bool {
	return !slices.ContainsFunc(s.Events, func(e Event) bool {
		return !slices.Contains([]Kind{Apply, MoveMaster, LeaveMaster, ScaleCluster}, e.Kind) && !slices.Contains(securityKinds(), e.Kind)
	})
}
