package relay

import (
	"testing"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/poll"
)

func TestStepWhichRepliesAreHeld(t *testing.T) {
	s := newStepper(t)
	for _, test := range []struct {
		reply string
		flags flags
		want  bool
	}{
		{"+OK", 0, true},
		{"+" + readOnly, 0, true},
		{"-" + readOnly, 0, false},
		{"-WRONGTYPE", blocks, true},
		{"-UNBLOCKED", blocks, false},
		{"-UNBLOCKED by a script", 0, true},
		{"*0", subscribes, false},
	} {
		l := s.send(s.link())
		l.head.flags = test.flags
		s.want(test.reply, l.mustHold([]byte(test.reply+"\r\n")), test.want)
		s.want(test.reply+" behind a held reply", s.write(s.link()).mustHold([]byte(test.reply+"\r\n")), true)
	}
}

func TestStepPushesNeedNoRoundOfTheirOwn(t *testing.T) {
	message, monitors := string(resp.Command("message", "channel", "text")), serverState{Monitors: true}
	for _, test := range []struct {
		frame string
		state serverState
		push  bool
	}{
		{">0\r\n", serverState{}, true},
		{"+0.5 [0 lua]\r\n", monitors, true},
		{"+9.5 [0 lua]\r\n", monitors, true},
		{"+OK\r\n", monitors, false},
		{":1\r\n", monitors, false},
		{"+1\r\n", serverState{}, false},
		{message, serverState{Subscriptions: 1}, true},
		{message, serverState{}, false},
	} {
		s := newStepper(t)
		l := s.write(s.link())
		s.startRounds()
		l.serverState = test.state
		l.receive([]byte(test.frame))
		s.want(test.frame+" joins the running round", l.held.replies[1].round == s.barrier.round, test.push)
	}
}

func TestStepOnlySmallSharedBuffersAreKept(t *testing.T) {
	s := newStepper(t)
	kept := func(size int, owner *session) bool {
		l := s.link()
		l.owner, l.held = owner, heldReplies{data: make([]byte, size), replies: make([]heldReply, 2)}
		l.dropHeld(1, 1)
		s.want("bytes left for the second reply", len(l.held.data), size-1)
		l.dropHeld(1, size-1)
		return l.held.data != nil
	}
	s.want("a small buffer is kept", kept(chunkSize, nil), true)
	s.want("a large buffer is kept", kept(chunkSize+1, nil), false)
	s.want("a client's own buffer is kept", kept(chunkSize, &session{}), false)
}

// emptySocket counts the attempts to read it.
type emptySocket struct {
	poll.Socket
	reads int
}

func (e *emptySocket) Read([]byte) (int, error) {
	e.reads++
	return 0, nil
}

func TestStepReadingPausesAtTheLimit(t *testing.T) {
	s := newStepper(t)
	l, socket := s.link(), &emptySocket{}
	l.socket, s.heldBytes = socket, maxHeldBytes-1
	s.want("paused below the limit", l.pauseIfFull(), false)
	s.heldBytes++
	s.want("paused at the limit", l.pauseIfFull(), true)
	s.want("the barrier's link is paused", s.lane.pauseIfFull(), false)
	s.resumeLinks()
	s.want("reads at the limit", socket.reads, 0)
	s.heldBytes--
	s.resumeLinks()
	s.want("reads below the limit", socket.reads, 1)
	s.want("still paused", l.held.paused, false)
}
