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
)

// Line is one of a verb that is followed.
type Line struct {
	Out string `json:"out,omitempty"`
	Err string `json:"err,omitempty"`
	// Question is the id by which it is answered.
	Question string `json:"question,omitempty"`
	// Exit is there at the end.
	Exit  *int   `json:"exit,omitempty"`
	Error string `json:"error,omitempty"`
	Do    string `json:"do,omitempty"`
}

// Answer is what is posted to a question.
type Answer struct {
	Answer string `json:"answer"`
}

const (
	// quietest is the longest silence of an answer that goes on: proxies end longer ones.
	quietest = 5 * time.Second
	// answeredIn is how long a question waits. What it is about may be out of date by then.
	answeredIn = 10 * time.Minute
	// mostUnsent is how many bytes may wait for a client that reads slowly. A verb never waits for it: it may hold a master's writes.
	mostUnsent = 32 << 20
)

// outbox has the lines that are not sent yet. It takes none after the last one.
type outbox struct {
	wake chan struct{}

	mu    sync.Mutex
	text  []byte
	ended bool
}

// put tells whether more may come.
func (o *outbox) put(l Line) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ended {
		return false
	}
	if len(o.text) > mostUnsent {
		l = Line{Exit: new(exitUnreachable), Error: "the output was read too slowly, and is not whole; the verb was interrupted", Do: "redfleet operations says whether anything goes on"}
	}
	o.text, o.ended = append(append(o.text, mustJSON(l)...), '\n'), l.Exit != nil
	select {
	case o.wake <- struct{}{}:
	default:
	}
	return !o.ended
}

func (o *outbox) take() (text []byte, ended bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	text, o.text = o.text, nil
	return text, o.ended
}

// follow runs a verb as a terminal would.
func (s *Server) follow(w http.ResponseWriter, r *http.Request, c caller, call Call) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	box := &outbox{wake: make(chan struct{}, 1)}
	say := func(l Line) {
		if !box.put(l) {
			cancel()
		}
	}
	call.Out, call.Err = writer(func(b []byte) { say(Line{Out: string(b)}) }), writer(func(b []byte) { say(Line{Err: string(b)}) })
	call.In = &prompt{ask: func() (string, bool) { return s.questions.ask(ctx, c.token, say) }}
	w.Header().Set("Content-Type", typeLines)
	w.Header().Set("X-Accel-Buffering", "no")
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		defer cancel()
		s.pass(w, r, box)
	}()
	last := Line{Exit: new(exitOther), Error: "the verb broke off"}
	defer func() { say(last); <-sent }()
	end := s.o.Run(ctx, call)
	last = Line{Exit: &end.Exit, Error: end.Error, Do: end.Do}
}

// pass sends the lines up to the last one, and gives up where the client is gone, or its token.
func (s *Server) pass(w http.ResponseWriter, r *http.Request, box *outbox) {
	tick := time.NewTicker(quietest)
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

// prompt is a verb's stdin: to read from it is to ask.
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
		line, _, _ := strings.Cut(answer, "\n") // one answer is for one question
		p.rest = line + "\n"
	}
	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// questions are those that wait for an answer.
type questions struct{ open sync.Map }

// question can be answered by who was asked alone.
type question struct{ id, token string }

func (q *questions) ask(ctx context.Context, token string, say func(Line)) (string, bool) {
	key, answer := question{rand.Text(), token}, make(chan string, 1)
	q.open.Store(key, answer)
	defer q.open.Delete(key)
	say(Line{Question: key.id})
	ctx, cancel := context.WithTimeout(ctx, answeredIn)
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
	none := problemf(http.StatusNotFound, "give the verb again, and answer at the same coordinator within "+answeredIn.String(), "no question of this id waits for this token")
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
