package consul

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/hashicorp/consul/api"
)

// Consul's limits of one transaction (hazard K3).
const (
	MaxTxnOps   = 128
	MaxTxnBytes = 512 * 1024
)

// ConflictError describes why a transaction was rolled back. It matches ErrConflict, and also
// ErrLeaseLost if a CheckSession failed.
type ConflictError struct {
	// Op is the failed step, Position its zero-based index.
	Op       Op
	Position int
	// What is Consul's own reason.
	What string
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("%v: step %d (%v): %s", ErrConflict, e.Position+1, e.Op, e.What)
}

// Unwrap returns ErrConflict and, if applicable, ErrLeaseLost.
func (e *ConflictError) Unwrap() []error {
	if e.Op.isFence() {
		return []error{ErrConflict, ErrLeaseLost}
	}
	return []error{ErrConflict}
}

// Txn applies ops atomically. It returns an entry per step, in order, with the new index but no
// value. Delete, DeleteCAS and CheckMissing yield the zero Entry.
//
// It fails with *ConflictError for a failed condition, ErrTooLarge above 128 steps or 512 KiB (see
// Split), ErrDenied, or ErrUnavailable, after which the outcome is unknown.
func (c *Client) Txn(ctx context.Context, ops ...Op) ([]Entry, error) {
	results, err := c.txn(ctx, ops)
	if err != nil || len(ops) == 0 {
		return nil, err
	}
	if c.onWrite != nil {
		c.onWrite(ctx, ops)
	}
	return alignResults(ops, results), nil
}

func (c *Client) txn(ctx context.Context, ops []Op) (api.TxnResults, error) {
	if len(ops) == 0 {
		return nil, nil
	}
	what := describe(ops)
	body := txnBody(ops)
	if err := checkSize(body); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	var resp api.TxnResponse
	var conflict error
	err := c.call(ctx, what, func(ctx context.Context) error {
		// Unlike api.Txn, the raw call exposes the HTTP status.
		_, err := c.api.Raw().Write("/v1/txn", body, &resp, writeOptions(ctx))
		var status api.StatusError
		if errors.As(err, &status) && status.Code == http.StatusConflict {
			conflict = conflictError(ops, status.Body)
			return nil
		}
		return err
	})
	if conflict != nil {
		err = fmt.Errorf("%s: %w", what, conflict)
	}
	if err != nil {
		return nil, err
	}
	return resp.Results, nil
}

// describe names a transaction by the first step that is not its fence.
func describe(ops []Op) string {
	first := ops[0]
	if first.isFence() && len(ops) > 1 {
		first = ops[1]
	}
	if len(ops) == 1 {
		return "transaction with " + first.String()
	}
	return fmt.Sprintf("transaction of %d steps, including %v", len(ops), first)
}

func txnBody(ops []Op) api.TxnOps {
	body := make(api.TxnOps, len(ops))
	for i := range ops {
		body[i] = &api.TxnOp{KV: &ops[i].kv}
	}
	return body
}

// Fits returns ErrTooLarge if ops exceed one transaction.
func Fits(ops ...Op) error { return checkSize(txnBody(ops)) }

func checkSize(body api.TxnOps) error {
	if len(body) > MaxTxnOps {
		return sizeError("steps in one transaction", len(body), MaxTxnOps)
	}
	raw, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("encoding a transaction: %w", err)
	}
	if len(raw) >= MaxTxnBytes {
		return sizeError("bytes in one transaction", len(raw), MaxTxnBytes)
	}
	return nil
}

// conflictError returns the most significant failure. A lost lease outranks other conflicts.
func conflictError(ops []Op, body string) error {
	var resp api.TxnResponse
	if err := json.Unmarshal([]byte(body), &resp); err != nil || len(resp.Errors) == 0 {
		return fmt.Errorf("%w: %s", ErrConflict, body)
	}
	first := resp.Errors[0]
	for _, e := range resp.Errors {
		if strings.Contains(e.What, "Permission denied") || strings.Contains(e.What, "ACL not found") {
			return deniedError(e.What)
		}
		if e.OpIndex >= 0 && e.OpIndex < len(ops) && ops[e.OpIndex].isFence() {
			first = e
		}
	}
	if first.OpIndex < 0 || first.OpIndex >= len(ops) {
		return fmt.Errorf("%w: %s", ErrConflict, first.What)
	}
	return &ConflictError{Op: ops[first.OpIndex], Position: first.OpIndex, What: first.What}
}

// alignResults matches Consul's results, which omit some steps, to ops.
func alignResults(ops []Op, results api.TxnResults) []Entry {
	out := make([]Entry, len(ops))
	next := 0
	for i, op := range ops {
		if !op.leavesEntry() || next >= len(results) {
			continue
		}
		if kv := results[next].KV; kv != nil {
			out[i] = entryOf(kv)
		}
		next++
	}
	return out
}

// Split divides ops, in order, into transaction-sized batches that each start with guard. Batches
// commit separately, so a plan that spans several must end with a commit record (hazard K3). An
// oversized step gets its own batch, which Txn rejects.
func Split(guard Op, ops []Op) [][]Op {
	// A step costs its base64 value, key, session and about 100 bytes of JSON. Escaping can make a
	// key six times as long.
	cost := func(o Op) int {
		return 160 + 6*len(o.kv.Key) + len(o.kv.Session) + (len(o.kv.Value)+2)/3*4
	}
	var out [][]Op
	var batch []Op
	size := 0
	for _, op := range ops {
		full := len(batch) == MaxTxnOps || size+cost(op) >= MaxTxnBytes
		if batch == nil || full && len(batch) > 1 {
			if batch != nil {
				out = append(out, batch)
			}
			batch, size = []Op{guard}, cost(guard)
		}
		batch = append(batch, op)
		size += cost(op)
	}
	if batch != nil {
		out = append(out, batch)
	}
	return out
}
