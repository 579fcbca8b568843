package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// Call is one invocation of a command.
type Call struct {
	// Values are the parameters, all of which the command declares. Files are the only files that it may read.
	Values map[string][]string
	Files  map[string]string
	// Streamed is set if the caller sees the output as it is written, and can answer prompts.
	Streamed bool
	// Client uses the caller's token and is not shared with other calls.
	Client *consul.Client
	Fleet  string
	// Holder is the caller and From its address. Via is "page", "api" or "command line".
	Holder    rbac.Holder
	From, Via string
	// Snapshot returns the coordinator's copy of the records. It is nil unless Holder may view the whole fleet.
	Snapshot func(context.Context) (*snapshot.Snapshot, error)

	In       io.Reader
	Out, Err io.Writer
}

// End is the outcome of a command.
type End struct {
	Exit int
	// Error is empty if the output already explains the outcome. Do suggests a fix.
	Error, Do string
	// Denied is set if Consul denied the token a permission.
	Denied bool
}

// ViaHeader identifies requests from the web UI and the CLI.
const ViaHeader = "Redfleet-Via"

// ExitHeader carries the command's exit code.
const ExitHeader = "Redfleet-Exit"

func (s *Server) call(w http.ResponseWriter, r *http.Request, c caller, cmd Command) *Problem {
	if p := s.authorize(r, c, cmd, nil); p != nil { // before buffering the body
		return p
	}
	g, p := readParameters(w, r)
	if p != nil {
		return p
	}
	if p := s.authorize(r, c, cmd, &g); p != nil {
		return p
	}
	followed := strings.Contains(r.Header.Get("Accept"), typeLines)
	if _, has := cmd.param("output"); has && !followed && !cmd.TextByDefault && g.last("output") == "" {
		g.Values["output"] = []string{"json"}
	}
	if p := cmd.check(g); p != nil {
		return p
	}
	call := Call{Values: g.Values, Files: g.Files, Streamed: followed, Fleet: s.o.Fleet, Holder: c.Holder, Via: "api"}
	if s.o.Snapshots != nil && c.Fleet.Covers(rbac.Viewer) {
		call.Snapshot = s.o.Snapshots.Now
	}
	watches := g.isTrue("watch")
	if watches && !followed {
		return problemf(http.StatusBadRequest, "send Accept: "+typeLines+", or use /v1/stream", "watch requires a streaming response")
	}
	call.From, _, _ = net.SplitHostPort(r.RemoteAddr)
	if via := r.Header.Get(ViaHeader); via == "page" || via == "command line" {
		call.Via = via
	}
	call.Client, _ = s.o.Client.As(c.token) // the token was already accepted
	leave, p := s.enter(r.Context(), c, cmd, watches || g.isTrue("wait"))
	if p != nil {
		return p
	}
	defer leave()
	if followed {
		s.follow(w, r, c, cmd, call)
		return nil
	}
	output := g.last("output")
	t := &transcript{text: output != "json"}
	call.In, call.Out, call.Err = t, t.to(true), t.to(false)
	return t.send(w, cmd.Handle(r.Context(), call), output)
}

// authorize rejects a call that Consul would deny, and names the missing role. If g is nil or the
// command has no group parameter, the role in any group is sufficient.
func (s *Server) authorize(r *http.Request, c caller, cmd Command, g *Given) *Problem {
	_, names := cmd.param("group")
	var groups []string
	if g != nil && names {
		groups = g.Values["group"]
	} else {
		for group := range c.Groups {
			if c.May(cmd.Command, group) {
				return nil
			}
		}
	}
	if c.May(cmd.Command, groups...) {
		return nil
	}
	where, do := "the whole fleet", fmt.Sprintf("use a token with that role: redfleet role policy %s --create FILE", cmd.Needs)
	if cmd.OfGroup && len(groups) > 0 {
		where = "group " + strings.Join(groups, " and ")
	} else if cmd.OfGroup && names && len(c.Groups) > 0 {
		do = "specify a group in which this token has the role, or " + do
	}
	needs, why := "the role "+string(cmd.Needs), " in "+where+", and this token does not have it"
	if c.unproven != nil && cmd.Needs == rbac.Admin {
		needs, why = "proof of the fleet key", ", because Consul allows anonymous changes to the fleet; "+c.unproven.Error()
		do = proofAdvice
	}
	if !cmd.Reads {
		s.o.Log.WithFields(logrus.Fields{"who": c.Name, "accessor": c.Accessor, "from": r.RemoteAddr}).Warnf("refused %s: it needs %s", cmd.Name, needs)
	}
	status := http.StatusForbidden
	if c.anonymous() {
		status = http.StatusUnauthorized
	}
	return problemf(status, do, "%s needs %s%s", cmd.Name, needs, why)
}

func (s *Server) enter(ctx context.Context, c caller, cmd Command, waits bool) (func(), *Problem) {
	switch {
	case !c.Fleet.Covers(cmd.Needs) && (cmd.Needs != rbac.Viewer || waits):
		return s.groupCalls.enter(ctx, "group-scoped commands")
	case cmd.Needs != rbac.Viewer:
		return s.writes.enter(ctx, "write commands")
	case waits:
		return s.watches.enter(ctx, "watch commands")
	}
	return s.reads.enter(ctx, "read commands")
}

// transcript buffers the output of a non-interactive command. Prompts read EOF.
type transcript struct {
	mu       sync.Mutex
	out, all bytes.Buffer
	question string
	// text is set if stdout is not JSON.
	text bool
}

type writer func([]byte)

func (w writer) Write(b []byte) (int, error) {
	w(b)
	return len(b), nil
}

func (t *transcript) to(stdout bool) writer {
	return func(b []byte) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if stdout {
			t.out.Write(b)
		}
		if !stdout || t.text {
			t.all.Write(b)
		}
	}
}

func (t *transcript) Read([]byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.question = cmp.Or(t.question, strings.TrimSpace(t.all.String()))
	return 0, io.EOF
}

// send writes the command's output as the response.
func (t *transcript) send(w http.ResponseWriter, end End, output string) *Problem {
	t.mu.Lock()
	defer t.mu.Unlock()
	w.Header().Set(ExitHeader, strconv.Itoa(end.Exit))
	switch {
	case end.Error != "":
		return t.problem(end)
	case output == "":
		sendJSON(w, http.StatusOK, Text{t.all.String()})
	case output == "svg":
		send(w, http.StatusOK, "image/svg+xml", t.out.Bytes())
	case output == "json":
		send(w, http.StatusOK, typeJSON, t.out.Bytes())
	default:
		send(w, http.StatusOK, "text/plain; charset=utf-8", t.out.Bytes())
	}
	return nil
}

// Text is the response of a command that has no JSON output.
type Text struct {
	Text string `json:"text"`
}

func (t *transcript) problem(end End) *Problem {
	p := &Problem{Error: end.Error, Exit: end.Exit, Question: t.question, Text: t.all.String(), status: http.StatusConflict, Do: "fix the error and retry the request"}
	if !t.text && json.Valid(t.out.Bytes()) {
		p.Result = json.RawMessage(t.out.Bytes())
	}
	switch {
	case t.question != "":
		p.status = http.StatusPreconditionRequired
		p.Text = ""
		p.Do = `retry with "yes": true or the parameter named in the error; or stream the command with Accept: ` + typeLines + " and answer the prompt"
	case end.Denied:
		p.status = http.StatusForbidden
	case end.Exit == exitUsage:
		p.status = http.StatusBadRequest
		p.Do = "see GET /v1/openapi.json for the parameters, which are named after the command's flags"
	case end.Exit == exitUnreachable:
		p.status = http.StatusServiceUnavailable
		p.Do = "check GET /v1/operations for an operation in progress; if there is none, retry the request"
	}
	p.Do = cmp.Or(end.Do, p.Do)
	return p
}
