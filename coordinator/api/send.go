package api

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/httpd"
	"github.com/redfleet/redfleet/internal/textfile"
)

// The kinds of bodies.
const (
	typeJSON   = "application/json"
	typeLines  = "application/x-ndjson"
	typeEvents = "text/event-stream"
)

// Problem is the document of an error.
type Problem struct {
	// Error says what was found, and Do what to do.
	Error string `json:"error"`
	Do    string `json:"do"`
	// Exit is the code with which the command line would end.
	Exit int `json:"exit"`
	// Question is what the verb asks, Text what it had printed, and Result its document.
	Question string `json:"question,omitempty"`
	Text     string `json:"text,omitempty"`
	Result   any    `json:"result,omitempty"`

	status int
}

// The exit codes that say more than that something failed; docs/reference/cli.md lists all.
const (
	exitOther       = 1
	exitUnreachable = 6
	exitUsage       = 64
)

func problemf(status int, do, format string, args ...any) *Problem {
	p := &Problem{Error: textfile.Shorten(fmt.Sprintf(format, args...)), Do: do, Exit: exitUsage, status: status}
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusInternalServerError:
		p.Exit = exitOther
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		p.Exit = exitUnreachable
	}
	return p
}

func (p *Problem) send(w http.ResponseWriter) {
	if p.status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="redfleet"`)
	}
	sendJSON(w, p.status, p)
}

func sendJSON(w http.ResponseWriter, status int, doc any) {
	send(w, status, typeJSON, append(mustJSON(doc), '\n'))
}

func send(w http.ResponseWriter, status int, kind string, body []byte) {
	w.Header().Set("Content-Type", kind)
	w.WriteHeader(status)
	_ = write(w, body) // there is nobody left to tell
}

const (
	// slowest is how long a client may take to send its call, and to take each piece of the answer.
	slowest = httpd.Slowest
	piece   = 64 << 10
)

// patience bounds what is written from now on. A recorder in a test has no deadlines.
func patience(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(slowest))
}

// write sends at once, and gives up on a client that does not read.
func write(w http.ResponseWriter, b []byte) error {
	if err := writeOn(w, b); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}

// writeOn is write where more follows.
func writeOn(w http.ResponseWriter, b []byte) error {
	for len(b) > 0 {
		patience(w)
		n, err := w.Write(b[:min(len(b), piece)])
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// room is for so many at once.
type room chan struct{}

// queue is how long one waits for room.
const queue = 2 * time.Second

// enter gives the way out, which can be called more than once.
func (r room) enter(ctx context.Context, what string) (leave func(), _ *Problem) {
	ctx, cancel := context.WithTimeout(ctx, queue)
	defer cancel()
	select {
	case r <- struct{}{}:
		return sync.OnceFunc(func() { <-r }), nil
	case <-ctx.Done():
		return nil, problemf(http.StatusTooManyRequests, "try again in a moment, or ask another coordinator", "this coordinator has %d %s at once, and takes no more", cap(r), what)
	}
}
