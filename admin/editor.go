package admin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// editor holds a fleet that a command has read in order to change it.
type editor struct {
	s      *Session
	now    fleet.State
	stored records.StoredSpec
	// action is the command as recorded in the spec history.
	action string
}

// edit reads the fleet for a change.
func (s *Session) edit(ctx context.Context) (*editor, error) {
	if err := s.connect(); err != nil {
		return nil, err
	}
	e := &editor{s: s, action: s.command}
	if err := s.withRetry(ctx, e.read); err != nil {
		return nil, err
	}
	return e, nil
}

// editAfter is like edit, but returns invalid, the result of validating the request, if that is not nil.
func (s *Session) editAfter(ctx context.Context, invalid error) (*editor, error) {
	if invalid != nil {
		return nil, invalid
	}
	return s.edit(ctx)
}

// writeWhileForming writes the spec and requests unless a group to be recreated has started serving
// since the plan was shown; it would keep its old settings and contradict the spec. Conflicts are
// retried, because a forming group's record changes occasionally.
func (e *editor) writeWhileForming(ctx context.Context, rec fleet.SpecRecord, asked []fleet.Operation) error {
	for try := 1; ; try++ {
		forming, err := stillForming(ctx, e.s.client, e.s.name, asked)
		if err != nil {
			return err
		}
		err = e.writeIf(ctx, rec, forming, asked...)
		if ExitCode(err) != ExitLocked || len(forming) == 0 || try == conflictRetries {
			return err
		}
	}
}

// maxIndexChecks leaves room for the spec and its requests in a transaction of 128 operations.
const maxIndexChecks = 64

// stillForming returns index checks for the groups to be recreated. It fails if one is serving.
func stillForming(ctx context.Context, client *consul.Client, name string, asked []fleet.Operation) ([]consul.Op, error) {
	var checks []consul.Op
	for _, op := range asked {
		if op.Kind != fleet.OperationRemake {
			continue
		}
		for _, group := range op.Groups {
			key := fleet.KeysOf(name).Group(group)
			entry, found, err := client.Get(ctx, key)
			if err != nil {
				return nil, err
			}
			if !found {
				continue // the election checks the spec's index
			}
			rec, err := records.Decode[fleet.Group](key, entry.Value)
			if err != nil {
				return nil, err
			}
			if rec.Phase == fleet.PhaseServing {
				return nil, WithCode(ExitLocked, fmt.Errorf("group %s has just started serving and cannot be recreated; nothing was "+
					"changed; apply the spec again to see which changes are possible", group))
			}
			if len(checks) < maxIndexChecks {
				checks = append(checks, consul.CheckIndex(key, entry.Index))
			}
		}
	}
	return checks, nil
}

// maxPreviousBytes limits the bytes of requests that include their groups' previous state, and maxWriteBytes
// limits those plus the spec. All must fit in one transaction of 512 KiB after base64 encoding.
const (
	maxPreviousBytes = 128 << 10
	maxWriteBytes    = 320 << 10
)

// read loads the fleet and the stored spec for a later check-and-set. An unreadable spec is an
// error, so it is never overwritten.
func (e *editor) read(ctx context.Context) (err error) {
	e.now, err = e.s.read(ctx, func() (fleet.State, error) {
		err := e.readAll(ctx)
		return e.now, err
	})
	return err
}

func (e *editor) readAll(ctx context.Context) error {
	keys := fleet.KeysOf(e.s.name)
	entries, err := e.s.client.List(ctx, keys.Prefix(), keys.Open()...)
	if err != nil {
		return fmt.Errorf("reading the records of fleet %q: %w", e.s.name, err)
	}
	e.now = records.StateOf(e.s.name, entries, time.Now())
	// Service checks reveal dead nodes early, but the token need not be able to read them.
	if services, err := records.Services(ctx, e.s.client, e.now.Spec); err == nil {
		e.now.Silent = records.Silent(e.s.name, services)
	}
	for _, problem := range e.now.Problems {
		return fmt.Errorf("%s; nothing was changed", problem)
	}
	e.stored, err = records.SpecOf(e.s.name, entries)
	return err
}

// write writes a spec and its requests atomically. It fails if the spec has changed since it was
// read.
func (e *editor) write(ctx context.Context, rec fleet.SpecRecord, operations ...fleet.Operation) error {
	return e.writeIf(ctx, rec, nil, operations...)
}

// writeIf is like write, but also requires checks to pass.
func (e *editor) writeIf(ctx context.Context, rec fleet.SpecRecord, checks []consul.Op, operations ...fleet.Operation) error {
	ops, capacity := checks, min(maxPreviousBytes, maxWriteBytes-e.stored.Size())
	for _, op := range operations {
		if why := e.now.NeedsMaster(op); why != "" {
			return errors.New("nothing was changed: " + why)
		}
		request, err := records.Encode(op)
		if err != nil {
			return err
		}
		if op.Kind != fleet.OperationFailover {
			upon, err := records.Encode(operation.Upon(e.stored.Record, rec, op))
			if err != nil {
				return err
			}
			if len(upon) <= capacity {
				request, capacity = upon, capacity-len(upon)
			}
		}
		ops = append(ops, consul.Create(fleet.KeysOf(e.s.name).Operation(op.ID), request))
	}
	err := e.put(ctx, rec, ops...)
	if errors.Is(err, consul.ErrConflict) {
		return WithCode(ExitLocked, fmt.Errorf("the spec of fleet %q was changed concurrently; nothing was changed by this command; "+
			"check redfleet status and try again", e.s.name))
	}
	return err
}

// put replaces the spec that was read, in one transaction with along. It saves the revision
// separately, so that a token without that permission can still change the fleet.
func (e *editor) put(ctx context.Context, rec fleet.SpecRecord, along ...consul.Op) error {
	change, err := e.stored.Change(rec, strings.ToLower(rand.Text()[:revisionLength]))
	if err != nil {
		return err
	}
	index, err := change.Write(ctx, e.s.client, along...)
	if errors.Is(err, consul.ErrTooLarge) && !e.stored.ByGroup {
		return fmt.Errorf("%w; nothing was changed. A spec with %s must be stored as one record per group: redfleet fleet migrate %s", err, text.Count(len(rec.Spec.Groups), "group"), rec.Spec.Fleet.Name)
	}
	if err != nil {
		return err
	}
	if err := revisions.Record(ctx, e.s.client, e.stored.Record.Spec, revisions.Revision{At: time.Now(), By: e.s.caller.Name, Command: e.action, Spec: rec.Spec}, index); err != nil {
		renew := ""
		if errors.Is(err, consul.ErrDenied) {
			renew = "; `redfleet init --consul ADDRESS` shows how to update the policies"
		}
		e.s.progressf("warning: the spec was saved, but not recorded in redfleet spec history: %v%s", err, renew)
	}
	return nil
}

// revisionLength provides 50 random bits and keeps an index of 10,000 parts below 300 KB.
const revisionLength = 10
