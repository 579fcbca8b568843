package api

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// Line is one NDJSON message of a streamed command.
type Line struct {
	Out string `json:"out,omitempty"`
	Err string `json:"err,omitempty"`
	// Question is the ID of a prompt that awaits an answer.
	Question string `json:"question,omitempty"`
	// Exit is set in the last line.
	Exit  *int   `json:"exit,omitempty"`
	Error string `json:"error,omitempty"`
	Do    string `json:"do,omitempty"`
}

// Answer is the request body that answers a prompt.
type Answer struct {
	Answer string `json:"answer"`
}

const (
	// keepaliveInterval is the keepalive interval, which stops HTTP proxies from closing an idle response.
	keepaliveInterval = 5 * time.Second
	// promptTimeout is the timeout of a prompt, whose content becomes outdated.
	promptTimeout = 10 * time.Minute
	// maxUnsent limits the bytes buffered for a slow client. A command must not block on output,
	// because it may have paused a master's writes.
	maxUnsent = 32 << 20
)

// outbox buffers unsent lines and drops any after the exit line.
type outbox struct {
	wake chan struct{}

	mu    sync.Mutex
	text  []byte
	ended bool
}

// put appends l and reports whether the outbox accepts more lines.
func (o *outbox) put(l Line) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ended {
		return false
	}
	if len(o.text) > maxUnsent {
		l = Line{Exit: new(exitUnreachable), Error: "the output was read too slowly and is incomplete; the command was interrupted", Do: "check redfleet operations for operations still in progress"}
	}
	o.text, o.ended = append(append(o.text, mustJSON(l)...), '\n'), l.Exit != nil
	wakeup.Send(o.wake)
	return !o.ended
}

func (o *outbox) take() (text []byte, ended bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	text, o.text = o.text, nil
	return text, o.ended
}

// follow runs a command interactively and streams its output.
func (s *Server) follow(w http.ResponseWriter, r *http.Request, c caller, cmd Command, call Call) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	box := &outbox{wake: make(chan struct{}, 1)}
	report := func(l Line) {
		if !box.put(l) {
			cancel()
		}
	}
	call.Out, call.Err = writer(func(b []byte) { report(Line{Out: string(b)}) }), writer(func(b []byte) { report(Line{Err: string(b)}) })
	call.In = &prompt{ask: func() (string, bool) { return s.questions.ask(ctx, c.token, report) }}
	w.Header().Set("Content-Type", typeLines)
	w.Header().Set("X-Accel-Buffering", "no")
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		defer cancel()
		s.sendLines(w, r, box)
	}()
	last := Line{Exit: new(exitOther), Error: "the command ended unexpectedly"}
	defer func() { report(last); <-sent }()
	end := cmd.Handle(ctx, call)
	last = Line{Exit: &end.Exit, Error: end.Error, Do: end.Do}
}

// sendLines sends lines until the command exits, the client disconnects or its token becomes invalid.
func (s *Server) sendLines(w http.ResponseWriter, r *http.Request, box *outbox) {
	tick := time.NewTicker(keepaliveInterval)
	defer tick.Stop()
	for {
		select {
		case <-box.wake:
		case <-tick.C:
			var l Line
			if _, p := s.caller(r); p != nil && p.status != http.StatusServiceUnavailable {
				l = Line{Exit: &p.Exit, Error: p.Error, Do: p.Do}
			}
			box.put(l)
		}
		if text, ended := box.take(); write(w, text) != nil || ended {
			return
		}
	}
}

// prompt is a command's stdin. Reading from it prompts the client.
type prompt struct {
	ask  func() (string, bool)
	rest string
}

func (p *prompt) Read(b []byte) (int, error) {
	if p.rest == "" {
		answer, given := p.ask()
		if !given {
			return 0, io.EOF
		}
		line, _, _ := strings.Cut(answer, "\n") // extra lines must not answer later prompts
		p.rest = line + "\n"
	}
	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// questions holds the unanswered prompts.
type questions struct{ open sync.Map }

// question includes the token so that only the original caller can answer.
type question struct{ id, token string }

func (q *questions) ask(ctx context.Context, token string, report func(Line)) (string, bool) {
	key, answer := question{rand.Text(), token}, make(chan string, 1)
	q.open.Store(key, answer)
	defer q.open.Delete(key)
	report(Line{Question: key.id})
	ctx, cancel := context.WithTimeout(ctx, promptTimeout)
	defer cancel()
	select {
	case text := <-answer:
		return text, true
	case <-ctx.Done():
		return "", false
	}
}

func (s *Server) answer(w http.ResponseWriter, r *http.Request, c caller) *Problem {
	key := question{path.Base(r.URL.Path), c.token}
	none := problemf(http.StatusNotFound, "run the command again, and answer at the same coordinator within "+promptTimeout.String(), "no prompt with this ID is pending for this token")
	if _, waits := s.questions.open.Load(key); !waits {
		return none
	}
	var a Answer
	if p := readBody(w, r, &a); p != nil {
		return p
	}
	waiting, _ := s.questions.open.LoadAndDelete(key)
	to, waits := waiting.(chan string)
	if !waits {
		return none
	}
	to <- a.Answer
	sendJSON(w, http.StatusOK, struct{}{})
	return nil
}
