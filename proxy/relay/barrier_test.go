package relay

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

// stepper is a synchronous relay without sockets or a loop, so that a test decides the time and the order of replies.
// `make mutants` runs the tests whose names begin with TestStep.
type stepper struct {
	*Relay
	t       *testing.T
	master  *server
	barrier *barrier
	// lane is the barrier's link.
	lane *link
}

// newStepper returns a relay whose barrier is usable and idle.
func newStepper(t *testing.T) *stepper {
	s := &stepper{Relay: New(Options{}), t: t}
	s.now, s.route.Password, s.synchronous, s.configured = time.Unix(1, 0), "password", true, true
	s.master = s.server(fleet.Addr{Host: "master", Port: 1})
	s.master.retryAt = s.now.Add(time.Hour) // prevents dialing
	s.barrier = s.barrierOf(s.master)
	s.connectLane()
	s.want("a command is admitted before the first round", s.link().admit(&request{}), false)
	s.round(acknowledged(1, 1))
	return s
}

func (s *stepper) want(what string, got, want any) {
	s.t.Helper()
	if got != want {
		s.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func (s *stepper) link() *link {
	l := &link{relay: s.Relay, server: s.master, key: linkKey{server: s.master, login: defaultLogin()}, ready: true}
	s.links.add(l)
	return l
}

func (s *stepper) connectLane() {
	s.lane = s.link()
	s.lane.key.lane = barrierLane
	s.links.shared[s.lane.key] = s.lane
}

// send sends a client's command. It stays pending until its reply is released.
func (s *stepper) send(l *link) *link {
	s.t.Helper()
	r := s.pool.getRequest(resp.Command("SET", "k", "v"), anySlot, 0)
	r.session = &session{closed: true}
	s.want("the command is admitted", l.admit(r), true)
	l.send(r)
	return l
}

// write sends a command, and receives its reply.
func (s *stepper) write(l *link) *link {
	s.t.Helper()
	s.send(l).receive([]byte(resp.OK))
	return l
}

// roundReplies is what a server answers in one round.
type roundReplies struct {
	publish, role, infoRole, replID string
	acknowledged                    int
	noNote                          bool
}

// acknowledged returns the replies of a master at offset whose replica has reached another.
func acknowledged(reached, offset int) roundReplies {
	return roundReplies{publish: ":0\r\n", role: fmt.Sprintf("*3\r\n$6\r\nmaster\r\n:%d\r\n*0\r\n", offset),
		infoRole: "master", replID: "first", acknowledged: reached}
}

// starts reports whether a new round starts now.
func (s *stepper) starts() bool {
	before := s.lane.pending
	s.startRounds()
	return s.lane.pending > before
}

func (s *stepper) answer(r roundReplies) {
	info := fmt.Sprintf("role:%s\r\nmaster_replid:%s\r\nslave0:ip=replica,port=1,state=online,offset=%d,lag=0\r\n",
		r.infoRole, r.replID, r.acknowledged)
	users := []string{"default"}
	if !r.noNote {
		replicas := map[string]fleet.Addr{"n2": {Host: "replica", Port: 1}}
		users = append(users, insync.Note{RunID: "a", Barrier: &insync.Barrier{ReplID: r.replID, Replicas: replicas}}.User())
	}
	s.work.changed = false
	for _, reply := range []string{r.publish, r.role, ":1\r\n", fmt.Sprintf("$%d\r\n%s\r\n", len(info), info)} {
		s.lane.receive([]byte(reply))
	}
	s.lane.receive(resp.Command(users...))
}

func (s *stepper) round(r roundReplies) {
	s.t.Helper()
	s.want("a round starts", s.starts(), true)
	s.answer(r)
}

func TestStepRoundConfirmsOnlyEarlierReplies(t *testing.T) {
	s := newStepper(t)
	s.want("the first round wakes waiting commands", s.work.changed, true)
	s.want("an idle barrier starts a round", s.starts(), false)
	early := s.write(s.link())
	s.want("a round starts", s.starts(), true)
	sent := bytes.Join(s.lane.out.parts[len(s.lane.out.parts)-s.lane.pending:], nil)
	s.want("it waits for the replica", bytes.Contains(sent, resp.Command("WAIT", "1", waitMillis)), true)
	s.write(early)
	late := s.write(s.link())
	s.want("a second round starts meanwhile", s.starts(), false)
	s.answer(acknowledged(9, 10))
	s.want("replies held one byte short of the offset", s.stats.HeldReplies, 3)
	s.round(acknowledged(10, 20))
	s.want("commands pending on the first link", early.pending, 1)
	s.want("commands pending on the second link", late.pending, 1)
	s.want("an ordinary round wakes waiting commands", s.work.changed, false)
	s.round(acknowledged(30, 30))
	s.want("commands pending at the end", early.pending+late.pending, 0)
	s.want("bytes held at the end", s.heldBytes, 0)
	s.want("another round starts", s.starts(), false)
}

func TestStepRoundsThatProveNothing(t *testing.T) {
	for name, spoil := range map[string]func(*roundReplies){
		"the write failed":   func(r *roundReplies) { r.publish = "-NOPERM\r\n" },
		"ROLE failed":        func(r *roundReplies) { r.role = "-NOPERM\r\n" },
		"ROLE has no offset": func(r *roundReplies) { r.role = string(resp.Command("master")) },
		"a replica at first": func(r *roundReplies) { r.role = string(resp.Command("slave", "1")) },
		"a replica at last":  func(r *roundReplies) { r.infoRole = "slave" },
		"no note":            func(r *roundReplies) { r.noNote = true },
	} {
		s, replies := newStepper(t), acknowledged(10, 10)
		s.write(s.link())
		spoil(&replies)
		s.round(replies)
		s.want(name+": held replies", s.stats.HeldReplies, 1)
		s.want(name+": waiting commands are woken", s.work.changed, false)
	}
}

func TestStepFailingRoundsAreBounded(t *testing.T) {
	s := newStepper(t)
	s.write(s.link())
	s.round(acknowledged(1, 10))
	s.round(acknowledged(1, 10))
	for range maxOpenRounds {
		s.want("a round starts immediately after two misses", s.starts(), false)
		s.now = s.now.Add(retryInterval)
		s.round(acknowledged(1, 10))
	}
	s.want("open rounds", len(s.barrier.open), maxOpenRounds)
}

func TestStepAdmission(t *testing.T) {
	s := newStepper(t)
	stalled, l, reader := s.write(s.link()), s.link(), s.link()
	reader.key.reads = true
	s.now = s.now.Add(stalledAfter)
	s.want("admitted at the limit", l.admit(&request{}), true)
	s.now = s.now.Add(1)
	s.want("admitted behind a stalled reply", l.admit(&request{}), false)
	s.want("a subscription is admitted", l.admit(&request{flags: subscribes}), true)
	stalled.close()
	s.want("admitted once that reply is gone", l.admit(&request{}), true)
	s.lane.close()
	s.want("admitted without the barrier's link", l.admit(&request{}), false)

	s.synchronous = false
	for _, known := range []bool{true, false} {
		s.levelKnown, s.needsRefresh = known, false
		s.want("admitted at the read port", reader.admit(&request{}), true)
		s.want("admitted at another level", l.admit(&request{}), known)
		s.want("a poll is requested", s.needsRefresh, !known)
	}
}

func TestStepNewConnectionForgetsOpenRounds(t *testing.T) {
	s := newStepper(t)
	l := s.write(s.link())
	s.round(acknowledged(1, 10))
	s.lane.close()
	s.barrier.wanted = true
	s.startRounds()
	s.want("an unreachable server stays wanted", s.barrier.wanted, false)
	s.connectLane()
	s.lane.ready = false
	s.want("admitted while connecting", l.admit(&request{}), false)
	s.want("a round starts before the login", s.starts(), false)
	s.want("the round stays wanted", s.barrier.wanted, true)
	s.lane.ready = true
	s.round(acknowledged(10, 20))
	s.want("pending commands", l.pending, 1)
}

func TestStepNewHistoryClosesLinksWithEarlierCommands(t *testing.T) {
	s := newStepper(t)
	held, blocked := s.write(s.link()), s.send(s.link())
	idle, current, unbound, elsewhere := s.link(), s.send(s.link()), s.send(s.link()), s.send(s.link())
	idle.ReplID, current.ReplID, unbound.ReplID, elsewhere.server = "first", "second", "", &server{}
	replies := acknowledged(10, 10)
	replies.replID = "second"
	s.round(replies)
	s.want("the earlier commands are in doubt", held.closed && blocked.closed, true)
	s.want("another link is closed", idle.closed || current.closed || unbound.closed || elsewhere.closed, false)
}

func TestStepHoldingEndsWhenAllSourcesAgree(t *testing.T) {
	for _, objector := range []string{"record", "poll", "note", "role", "none"} {
		s, replies := newStepper(t), acknowledged(1, 10)
		held, earlier, idle := s.write(s.link()), s.write(s.link()), s.link()
		earlier.ReplID = "earlier"
		s.configured, s.route.Synchronous, replies.noNote = objector == "record", objector == "poll", objector != "note"
		if objector == "role" {
			replies.infoRole = "slave"
		}
		s.round(replies)
		ends := objector == "none"
		s.want(objector+": holding ends", !s.synchronous, ends)
		s.want(objector+": the reply is released", held.pending == 0, ends)
		s.want(objector+": the reply of an earlier master is in doubt", earlier.closed, ends)
		s.want(objector+": another link is closed", held.closed || idle.closed, false)
	}
}

func TestStepBarrierLinkStaysOpenForClients(t *testing.T) {
	s := newStepper(t)
	s.want("kept without clients", s.lane.carriesBarrier(), false)
	s.clientCount.Add(1)
	s.want("kept with clients", s.lane.carriesBarrier(), true)
	s.want("another link is kept", s.link().carriesBarrier(), false)
}
