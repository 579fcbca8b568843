package relay

import (
	"bytes"
	"strconv"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// cancellation is the progress of cancelling a blocked command. Closing the link instead could lose
// an element that the server has just popped.
type cancellation uint8

const (
	notCancelled cancellation = iota
	cancelling
	// uncancellable means the server rejected CLIENT UNBLOCK.
	uncancellable
)

// identify requests the ID of the link. Unlike CLIENT ID, HELLO needs no permission.
func (l *link) identify() {
	if l.ID != 0 {
		return
	}
	l.tell(resp.Command("HELLO")).finish = func(reply []byte) []byte {
		_, rest, _ := bytes.Cut(reply, []byte(helloID))
		digits, _, _ := bytes.Cut(rest, []byte("\r"))
		l.ID, _ = strconv.Atoi(string(digits))
		return nil
	}
}

// cancelBlocked unblocks the link's blocked command so that it can be resent on another link. It
// reports whether cancellation is in progress; callers poll until it returns false.
func (l *link) cancelBlocked() bool {
	helper, ok := l.relay.helper()
	if r := l.head; r == nil || !r.is(blocks) || r.is(confirms) || !ok || l.ID == 0 || l.cancel == uncancellable {
		return false
	}
	via := l.relay.sharedLink(linkKey{server: l.server, login: helper, reads: l.key.reads, secure: l.relay.secure})
	if l.cancel == cancelling || via == nil || !via.ready {
		return true
	}
	l.cancel = cancelling
	via.tell(resp.Command("CLIENT", "UNBLOCK", strconv.Itoa(l.ID), "ERROR")).finish = func(reply []byte) []byte {
		if resp.Failed(reply) {
			l.cancel = uncancellable
		} else if string(reply) == ":0\r\n" { // not blocked yet, or already answered
			l.cancel = notCancelled
		}
		return nil
	}
	return true
}
