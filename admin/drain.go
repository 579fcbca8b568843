package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/fleet"
)

// DrainRequest is the request of [Client.Drain] and [Client.Undrain].
type DrainRequest struct {
	Node     string        `arg:"node"`
	Deadline time.Duration `flag:"deadline" default:"5m" help:"time limit for the operation"`
	Skip     []string      `flag:"skip,csv" help:"<GROUP> to ignore; repeatable"`
	Wait     bool          `flag:"wait" default:"true" help:"wait until the operation completes"`
	Timeout  time.Duration `flag:"timeout" help:"maximum time to wait; an operation that has started continues (default: until --deadline)"`
	Yes      bool          `flag:"yes,hidden" help:"has no effect: this command never prompts"`
}

// DrainResult is the JSON output of drain and undrain.
type DrainResult struct {
	Fleet string `json:"fleet"`
	Node  string `json:"node"`
	// Operation is empty if none was created.
	Operation string `json:"operation"`
	// Done is true if the node is safe to shut down or, after `undrain`, back in service.
	Done    bool   `json:"done"`
	Outcome string `json:"outcome"`
}

// resultTimeout is how long past the deadline to wait for the coordinator's result.
const resultTimeout = 5 * time.Second

// Drain moves the masters off a node and keeps its servers from being promoted.
func (c *Client) Drain(ctx context.Context, r DrainRequest, ui UI) (*DrainResult, error) {
	return c.Begin("drain", ui).drain(ctx, fleet.RequestDrain, r)
}

// Undrain returns a drained node to service.
func (c *Client) Undrain(ctx context.Context, r DrainRequest, ui UI) (*DrainResult, error) {
	return c.Begin("undrain", ui).drain(ctx, fleet.RequestUndrain, r)
}

func (s *Session) drain(ctx context.Context, kind fleet.RequestKind, r DrainRequest) (_ *DrainResult, err error) {
	defer s.end(&err)
	switch {
	case r.Deadline < time.Second:
		return nil, Usagef("--deadline is %s; use 1s or more, such as 5m", r.Deadline)
	case r.Timeout < 0:
		return nil, Waiting{Timeout: r.Timeout}.validate()
	}
	w, err := s.Load(ctx)
	if err != nil {
		return nil, err
	}
	if known := w.World.KnownNodes(); !slices.Contains(known, r.Node) {
		return nil, Usagef("fleet %q has no node %q%s", s.name, r.Node, DidYouMean(r.Node, known))
	}
	for _, group := range r.Skip {
		if err := w.CheckGroup(group); err != nil {
			return nil, err
		}
	}
	op, err := s.runDrain(ctx, w, kind, r)
	result := &DrainResult{Fleet: s.name, Node: r.Node, Operation: op.ID, Done: err == nil && isDone(op), Outcome: op.Outcome}
	switch {
	case err != nil:
		result.Outcome = err.Error()
	case !result.Done:
		result.Outcome = Submitted{s.name, op}.String()
	}
	return result, err
}

// runDrain submits the operation and returns its last known state.
func (s *Session) runDrain(ctx context.Context, w State, kind fleet.RequestKind, r DrainRequest) (fleet.Request, error) {
	if refused := drain.Refusals(w.World, r.Node, r.Skip); kind == fleet.RequestDrain && len(refused) > 0 {
		return fleet.Request{}, fmt.Errorf("%s is not safe to shut down; nothing was changed:\n  %s\n"+
			"use --skip GROUP to accept this for a group", r.Node, strings.Join(refused, "\n  "))
	}
	op := s.newOperation(kind, nil)
	op.Node, op.Skip, op.Within = r.Node, r.Skip, fleet.Duration(r.Deadline)
	op, err := s.submit(ctx, op)
	if err != nil {
		return fleet.Request{}, err
	}
	if r.Wait {
		op, err = s.awaitOrWithdraw(ctx, op, cmp.Or(r.Timeout, r.Deadline+resultTimeout), isOpen)
	}
	var result drain.Result
	_ = json.Unmarshal(op.Result, &result) // empty on success or refusal
	switch {
	case result.Late:
		return op, WithCode(ExitUnreachable, errors.New(op.Outcome))
	case result.Lossy:
		return op, WithCode(ExitCheckFailed, errors.New(op.Outcome))
	}
	return op, err
}
